# From the root of the repository:
#   git archive HEAD | docker build -t cart-server -f Examples/CartServer/Dockerfile -
# With a folder that has a built CartServer and swift-backtrace-static, add:  --build-context program=FOLDER
ARG BASE=docker.io/library/debian:bookworm-slim

FROM docker.io/library/swift:6.3-bookworm AS build
COPY . /cyclades
RUN /cyclades/.ci/setup libraries
WORKDIR /cyclades/Examples/CartServer
RUN swift build -c release --static-swift-stdlib --product CartServer

FROM scratch AS program
COPY --from=build /cyclades/Examples/CartServer/.build/release/CartServer /
COPY --from=build /usr/libexec/swift/linux/swift-backtrace-static /

FROM ${BASE}
# The libraries of Cyclades and of its trait HTTP. curl stores the secrets, and operators use it to scale down.
RUN apt-get update \
  && apt-get install -y --no-install-recommends liburing2 libxxhash0 libmicrohttpd12 libssl3 curl \
  && rm -rf /var/lib/apt/lists/* \
  && install -d -o 10001 -g 10001 /var/lib/carts
COPY --from=program /CartServer /usr/local/bin/
# It prints the backtrace of a crash.
COPY --from=program /swift-backtrace-static /usr/local/libexec/
ENV SWIFT_BACKTRACE=enable=yes,interactive=no,swift-backtrace=/usr/local/libexec/swift-backtrace-static
USER 10001:10001
ENTRYPOINT ["CartServer"]
