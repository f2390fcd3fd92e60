/// Marks where a simulator can plant a bug, to show that its checks find it. It is constantly false, so
/// the optimiser drops the branch and the name. Only `make bugs` replaces this module, with
/// Tests/Simulation/Bugs, which lists the names. `make lint` checks them.
@inlinable @inline(__always) package func planted(_ name: StaticString) -> Bool { false }
