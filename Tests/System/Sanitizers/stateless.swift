// What ThreadSanitizer makes of a variable without a size, without a line of Cyclades: a generic closure
// keeps it in a box, behind whose end it then lies. Changing it is reported as a write there, where the
// allocator may have put the memory of another thread. No two threads share anything here.
import Glibc

protocol Job { mutating func map() }

struct StatelessJob: Job { mutating func map() {} }

func mapping<Work: Job>(_ given: Work) -> () -> Void {
  var job = given
  return { job.map() }
}

@main
enum Program {
  nonisolated(unsafe) static var maps: [() -> Void] = []
  nonisolated(unsafe) static var cells: [UnsafeMutablePointer<Int>] = []

  static func main() {
    for _ in 0..<1_000 {
      maps.append(mapping(StatelessJob()))
      unsafe cells.append(.allocate(capacity: 1))
    }
    var threads = [pthread_t](repeating: pthread_t(), count: 2)
    unsafe pthread_create(
      &threads[0], nil,
      { _ in
        for map in Program.maps { map() }
        return nil
      }, nil)
    unsafe pthread_create(
      &threads[1], nil,
      { _ in
        for cell in unsafe Program.cells { unsafe cell.pointee = 1 }
        return nil
      }, nil)
    for thread in threads { pthread_join(thread, nil) }
  }
}
