# git archive HEAD | docker build -t cyclades -f Packaging/Dockerfile -
# docker run --network host -v /etc/cyclades.conf:/etc/cyclades.conf -v /var/lib/cyclades:/var/lib/cyclades cyclades
FROM swift:6.3-bookworm AS build
RUN apt-get update && apt-get install -y make
COPY . /cyclades
RUN make -C /cyclades build

FROM debian:bookworm-slim
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates libarchive13 libcurl4 libpcre2-8-0 liburing2 libssl3 libxxhash0 libzstd1 zlib1g \
  && rm -rf /var/lib/apt/lists/*
COPY --from=build /cyclades/.build/release/cyclades /usr/local/bin/
ENTRYPOINT ["cyclades"]
CMD ["serve", "--config", "/etc/cyclades.conf"]
