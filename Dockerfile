# `docker build .` or `podman build .` gives the image: one static program, its licence notices, and no shell.

# Any image with Rust, bash, a C compiler and glibc's static library.
ARG BUILDER=docker.io/library/rust:1.100-slim-bookworm

FROM $BUILDER AS builder
WORKDIR /src
COPY . .
ARG REVISION
# dev compiles in a third of the time, without optimisation.
ARG IMAGE_PROFILE=release
# The caches keep the compiled dependencies. cargo compares only times, so without `touch` an older checkout would get the
# program of a newer one.
RUN --mount=type=cache,id=etcd-warden-crates,target=/cargo/registry,sharing=locked \
    --mount=type=cache,id=etcd-warden-target,target=/src/target,sharing=locked \
    touch build.rs && CARGO_HOME=/cargo ETCD_WARDEN_COMMIT=$REVISION bash manifests/image/contents /contents

FROM scratch
ARG VERSION=0.8.0
ARG REVISION
LABEL org.opencontainers.image.title="etcd-warden" \
      org.opencontainers.image.description="Keeps etcd clusters on Kubernetes from being broken by the manifests that describe them" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION" \
      org.opencontainers.image.licenses="Apache-2.0"
# `manifests/image/build` compiles on the host, and replaces the stage with --build-context.
COPY --from=builder /contents/ /
# By number, so that the kubelet can tell that it isn't root (runAsNonRoot) without a user list in the image.
USER 65532:65532
EXPOSE 9443 8080
ENTRYPOINT ["/etcd-warden"]
