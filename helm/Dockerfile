# The image of the chart, from the package of `make package`:  docker build -f helm/Dockerfile -t REPOSITORY:VERSION target/package
FROM debian:12-slim
COPY novaflow_*.deb /tmp/
RUN apt-get update && apt-get install -y --no-install-recommends /tmp/novaflow_*.deb && rm -rf /var/lib/apt/lists/* /tmp/*.deb
USER 65532:65532
ENTRYPOINT ["nova"]
