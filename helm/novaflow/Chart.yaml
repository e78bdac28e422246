apiVersion: v2
name: novaflow
description: A durable, event-streamed workflow engine
type: application
version: 0.2.0
appVersion: "0.2.0"
# Pods read their number from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.32.0-0"
