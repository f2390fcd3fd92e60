// The status report has a module of its own so that jobs and tools compile without the server.
@_exported public import CycladesStatus
