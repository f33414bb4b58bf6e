# What builds the release for one architecture. tools/dev release gives it a folder with these files.
ARG BASE=debian:trixie-slim
FROM ${BASE}
ARG MIRROR=
ARG APT_OPTIONS=
ARG ARCHITECTURE
# The packages of an earlier day are not used again: they may lack security fixes.
ARG DAY
COPY install packages pinned /release/
RUN sh /release/install
ENV LANG=C.UTF-8 CMAKE_TOOLCHAIN_FILE=/release/toolchain.cmake SOURCE_DATE_EPOCH=0
COPY rocksdb /release/
RUN sh /release/rocksdb /opt/rocksdb/librocksdb.a
COPY libraries /release/
RUN sh /release/libraries
