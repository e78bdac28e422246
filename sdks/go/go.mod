module novaflow.dev/novaflow

go 1.19
