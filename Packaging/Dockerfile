# From the sources:  git archive HEAD | docker build -t cyclades -f Packaging/Dockerfile -
# After make package:  docker build -t cyclades --build-context package=.build/package Packaging
ARG BASE=docker.io/library/debian:bookworm-slim

FROM docker.io/library/swift:6.3-bookworm AS build
RUN apt-get update && apt-get install -y make
COPY . /cyclades
RUN make -C /cyclades package

FROM scratch AS package
COPY --from=build /cyclades/.build/package/ /

FROM ${BASE}
# The user has a fixed ID, because volumes outlive images.
RUN --mount=type=bind,from=package,target=/package \
  groupadd --gid 10001 cyclades \
  && useradd --uid 10001 --gid cyclades --home-dir /var/lib/cyclades --shell /usr/sbin/nologin cyclades \
  && apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates /package/cyclades_*.deb \
  && rm -rf /var/lib/apt/lists/* \
  && ln -s /usr/bin/cyclades /usr/local/bin/
ENTRYPOINT ["cyclades"]
CMD ["serve", "--config", "/etc/cyclades.conf"]
