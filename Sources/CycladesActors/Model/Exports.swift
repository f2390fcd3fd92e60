// One import gives an app all the names that it needs.
@_exported public import CycladesReplicated
@_exported public import Distributed
