// What ThreadSanitizer makes of empty arrays, without a line of Cyclades: this initialiser sets the
// count of the storage that they all share, to the 0 that it already is.
import Glibc

@main
enum Program {
  static func work() {
    for _ in 0..<1000 {
      let array = unsafe [UInt8](unsafeUninitializedCapacity: 0) { _, count in count = 0 }
      precondition(array.isEmpty, "an empty array has elements")
    }
  }

  static func main() {
    var threads = [pthread_t](repeating: pthread_t(), count: 4)
    for index in threads.indices {
      unsafe pthread_create(
        &threads[index], nil,
        { _ in
          Program.work()
          return nil
        }, nil)
    }
    for thread in threads { pthread_join(thread, nil) }
  }
}
