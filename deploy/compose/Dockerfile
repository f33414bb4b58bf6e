# The runtime image: a minimal Debian 13 with the two programs and their shared libraries.
# `tools/dev image` builds it as starling:dev, from a folder that also has the programs and deploy/toolchain/install.
# Works with the legacy builder, too: no mounts, no heredocs, few layers.
ARG BASE=debian:trixie-slim
FROM ${BASE} AS libraries
# First, so that no step equals one of the toolchain's. Both are built at the same time, which would confuse the cache.
LABEL starling.image=runtime
# MIRROR, APT_OPTIONS: as in deploy/toolchain.
ARG MIRROR=
ARG APT_OPTIONS=
COPY install packages /setup/
RUN sh /setup/install packages && \
    groupadd -g 10001 starling && \
    useradd -u 10001 -g 10001 -d /var/lib/starling -s /usr/sbin/nologin starling && \
    install -d -o 10001 -g 10001 -m 0700 /var/lib/starling && \
    install -d -o 10001 -g 10001 -m 0750 /run/starling && \
    install -d /usr/share/starling && dpkg-query -W > /usr/share/starling/packages && \
    rm -rf /setup
ENV LANG=C.UTF-8
USER 10001:10001
VOLUME /var/lib/starling
STOPSIGNAL SIGTERM
# The start period allows for a long first sync. It ends with the first successful check.
HEALTHCHECK --interval=5s --timeout=3s --retries=3 --start-period=24h CMD ["starling", "health"]
ENTRYPOINT ["starlingd"]

# A stage of its own, so that the one above can be built before the programs exist.
FROM libraries
COPY bin/ /usr/bin/
