// One import gives an app all the names that it needs.
@_exported public import CycladesActors
@_exported public import CycladesMapReduce
