# The node image, which also contains ecpctl. Build it with:
#   make image
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN --mount=type=cache,target=/go/pkg/mod go mod download
COPY . .
ARG VERSION=dev
ARG REVISION=unknown
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    build=github.com/org/envoy-control-plane/internal/build \
    && CGO_ENABLED=0 go build -tags grpcnotrace -trimpath -gcflags=all=-dwarf=false -ldflags "-s -w -X ${build}.version=${VERSION} -X ${build}.commit=${REVISION}" \
    -o /out/ ./cmd/envoy-control-plane ./cmd/ecpctl \
    && mkdir /out/data

# Only two static binaries and the public CA certificates. The binaries write only to /data, so the
# root file system can be read-only.
FROM scratch
ARG VERSION=dev
ARG REVISION=unknown
LABEL org.opencontainers.image.title="envoy-control-plane" \
      org.opencontainers.image.description="A replicated control plane for fleets of Envoy proxies" \
      org.opencontainers.image.source="https://github.com/org/envoy-control-plane" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/envoy-control-plane /out/ecpctl /
COPY LICENSE deploy/packages/THIRD_PARTY_NOTICES /
COPY --from=build --chown=65532:65532 /out/data /data
# Numeric, so that Kubernetes can verify runAsNonRoot.
USER 65532:65532
ENV DATA_DIR=/data PATH=/
VOLUME /data
# REST, metrics, xDS, Raft, gossip.
EXPOSE 8080 9090 18000 7000 7946/tcp 7946/udp
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s \
    CMD ["/envoy-control-plane", "health"]
ENTRYPOINT ["/envoy-control-plane"]
CMD ["serve"]
