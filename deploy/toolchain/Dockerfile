# The toolchain in two sizes: "build" compiles and demonstrates Starling, and "test" adds the test tools.
# tools/dev builds the one that it needs, and tags it with a hash of this folder.
# Each RUN comes last, because the legacy builder takes ten seconds for any step on a large image.
ARG BASE=debian:trixie-slim
FROM ${BASE} AS build
# MIRROR: the package source of the host; empty: that of the base image.
ARG MIRROR=
ARG APT_OPTIONS=
ENV LANG=C.UTF-8 APT_OPTIONS=${APT_OPTIONS}
COPY install packages test-packages /toolchain/
RUN sh /toolchain/install packages

FROM build AS test
RUN sh /toolchain/install test-packages
