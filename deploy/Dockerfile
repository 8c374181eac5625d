# docker build -f deploy/Dockerfile -t sluice .
# The same files as in the archive of make image, for machines that have a container engine and no Go.
FROM docker.io/library/golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN make binary DIST=/dist && \
    deploy/packages/notices.sh /dist/sluice-* >/NOTICES && \
    CGO_ENABLED=0 go run -trimpath -buildvcs=false ./deploy/packages/image -binary /dist/sluice-* -notices /NOTICES -files -out /files.tar && \
    mkdir /image && tar -xpf /files.tar -C /image

FROM scratch
COPY --from=build /image/ /
USER 65532:65532
VOLUME /var/lib/sluice
EXPOSE 1883 8883 8080 7400 7401 7401/udp
ENTRYPOINT ["/sluice"]
CMD ["node", "--config", "/etc/sluice/sluice.yaml"]
