// `StateMachine` has a module of its own so that an app's logic compiles without liburing.
@_exported public import CycladesStateMachine
