// One import gives an app's logic all the names that it needs.
@_exported public import struct CycladesPaxos.NodeID
@_exported public import CycladesStateMachine
@_exported public import struct HashTreeCollections.TreeDictionary
@_exported public import struct HashTreeCollections.TreeSet
