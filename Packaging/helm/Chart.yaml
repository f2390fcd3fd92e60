apiVersion: v2
name: cyclades
description: A replicated Redis-compatible store that never loses an acknowledged write
version: 0.1.0
appVersion: "0.1.0"
