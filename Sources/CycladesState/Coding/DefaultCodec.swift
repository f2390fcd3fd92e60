private let defaultCodecs = TypeCache()

/// The default codec of a type, made once, because that takes longer than coding a small value.
final class DefaultCodec<Value: Codable & SendableMetatype>: Sendable {
  let codec = StateCodec<Value>.makeDefault()

  static var shared: DefaultCodec { defaultCodecs.object(for: Value.self) { DefaultCodec() } }
}

/// The codec of a common generic type. The one that its conformance gives is not specialized.
func specializedCodec(for type: Any.Type) -> Any? {
  if type == [Int].self { return [Int].fastCodec }
  if type == [String].self { return [String].fastCodec }
  if type == [Double].self { return [Double].fastCodec }
  if type == [UInt8].self { return [UInt8].fastCodec }
  if type == Set<Int>.self { return Set<Int>.fastCodec }
  if type == Set<String>.self { return Set<String>.fastCodec }
  if type == [String: Int].self { return [String: Int].fastCodec }
  if type == [String: String].self { return [String: String].fastCodec }
  if type == [String: Double].self { return [String: Double].fastCodec }
  if type == [String: Bool].self { return [String: Bool].fastCodec }
  if type == [Int: Int].self { return [Int: Int].fastCodec }
  if type == [Int: String].self { return [Int: String].fastCodec }
  if type == Int?.self { return Int?.fastCodec }
  if type == String?.self { return String?.fastCodec }
  return nil
}
