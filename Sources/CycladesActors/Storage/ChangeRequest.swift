/// What decides how the state is committed after a method has returned.
struct ChangeRequest: Sendable {
  /// The states whose indexed values are needed.
  enum Indexed { case none, new, newAndOld, stored }

  var indexed = Indexed.none
  var isReadOnly = false
  /// Set for the calls of a watch.
  var forbidsChanges = false
  /// Whether the method has sent a message, changed a timer or deleted its actor.
  var hasEffects = false
  /// Whether the commit removes the stored state, unless it has a change.
  var deletes = false
  var deletedState: ComparableState?
  /// What the rest of the commit leaves of `commandBytesMax`.
  var changeBytesMax = Int.max
  var stateBytesMax = Int.max
  var collectionBytesMax = Int.max
  /// What the rest of the commit leaves of `storedBytesMax`, which may be negative. A state may
  /// always shrink.
  var growthMax = Int.max
  /// Whether the state must shrink by at least the size of the commit, because a disk has no room.
  var mustFreeSpace = false
  var appVersion: Int32 = 1
  /// Set if only the indexed values are needed.
  var storesNothing = false
  /// Whether all that is stored in an earlier form is stored anew.
  var migrates = false
}
