version: 1
builder:
  configs:
    - platform: linux
      documentation_targets:
        - Cyclades
        - CycladesReplication
        - CycladesServer
        - CycladesClient
        - CycladesMapReduce
        - CycladesJobs
        - CycladesRing
        - CycladesTransport
        - CycladesPaxos
        - CycladesStore
        - CycladesSimulator
