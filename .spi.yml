version: 1
builder:
  configs:
    - platform: linux
      documentation_targets:
        - Cyclades
        - CycladesActors
        - CycladesActorJobs
        - CycladesActorTesting
        - CycladesReplicated
        - CycladesState
        - CycladesStateMachine
        - CycladesReplication
        - CycladesServer
        - CycladesClient
        - CycladesMapReduce
        - CycladesJobs
        - CycladesRing
        - CycladesTransport
        - CycladesPaxos
        - CycladesStore
        - CycladesTesting
        - CycladesStatus
        - CycladesOperations
