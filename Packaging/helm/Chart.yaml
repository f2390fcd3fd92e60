apiVersion: v2
name: cyclades
description: A replicated Redis-compatible store that never loses an acknowledged write
version: 0.6.0-dev
appVersion: "0.6.0-dev"
