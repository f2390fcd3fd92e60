// Checking an app's state has a module of its own so that it compiles without the store.
@_exported public import CycladesTesting
