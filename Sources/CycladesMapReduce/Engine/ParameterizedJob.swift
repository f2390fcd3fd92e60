internal import CycladesSupport
internal import FoundationEssentials

/// A job with typed arguments.
///
/// ```swift
/// struct Nearest: CombiningJob, ParameterizedJob {
///   struct Parameters: Codable, Sendable { var centroids: [Point] }
///   init(_ parameters: Parameters) throws { … }
/// ```
///
/// The parameters are passed as a single JSON argument, so they can also be given on a command
/// line.
public protocol ParameterizedJob: MapReduceJob {
  /// The type of the job's parameters.
  associatedtype Parameters: Codable & Sendable

  /// Creates the job. Throw an error with a one-line message if the parameters are invalid.
  init(_ parameters: Parameters) throws
}

extension ParameterizedJob {
  /// Takes one argument, the parameters in JSON.
  public init(arguments: [String]) throws { try self.init(Self.decodeParameters(arguments)) }

  /// Decodes the parameters from the job's arguments. Throws if they are malformed.
  public static func decodeParameters(_ arguments: [String]) throws -> Parameters {
    guard arguments.count == 1 else {
      throw MapReduceError(.usage, "\(name) takes one argument: its parameters as a JSON object")
    }
    do {
      return try JSONDecoder().decode(Parameters.self, from: Data(arguments[0].utf8))
    } catch {
      throw MapReduceError(.usage, "invalid parameters for \(name): \(fault(error))")
    }
  }

  /// Describes a decoding error for the user who typed the parameters.
  private static func fault(_ error: any Error) -> String {
    switch error {
    case DecodingError.keyNotFound(let name, _): return "\"\(name.stringValue)\" is missing"
    case DecodingError.typeMismatch(_, let context), DecodingError.valueNotFound(_, let context):
      guard let name = context.codingPath.first else { return "expected a JSON object" }
      return "\"\(name.stringValue)\" has the wrong type"
    default: return "not valid JSON"
    }
  }

  /// Returns the field separator given in `text`, or `usual` if that is nil. Throws unless it is a
  /// single byte.
  public static func separator(_ text: String?, or usual: Unicode.Scalar) throws -> UInt8 {
    let bytes = text.map { Array($0.utf8) } ?? [UInt8(ascii: usual)]
    guard bytes.count == 1 else {
      throw MapReduceError(
        .usage, "\(name): the separator must be a single byte, not '\(text ?? "")'")
    }
    return bytes[0]
  }

  /// Encodes parameters as the job's arguments.
  public static func encode(_ parameters: Parameters) throws -> [String] {
    [try JSON.encode(parameters)]
  }
}

extension JobConfiguration {
  /// Makes a configuration for a job with typed arguments.
  public init<Job: ParameterizedJob>(
    _ job: Job.Type, _ parameters: Job.Parameters, inputs: [String], output: String
  ) throws {
    self.init(job: Job.name, inputs: inputs, output: output)
    try set(parameters, of: job)
  }

  /// Replaces the arguments with typed parameters.
  public mutating func set<Job: ParameterizedJob>(
    _ parameters: Job.Parameters, of job: Job.Type
  ) throws {
    arguments = try Job.encode(parameters)
  }
}

/// A job that runs in rounds over the same input, deriving each round's arguments from the previous
/// round's output.
public protocol IterativeJob: MapReduceJob {
  /// Returns the arguments of the next round.
  ///
  /// - Parameters:
  ///   - arguments: The arguments of the round that just finished.
  ///   - lines: The output of that round, in part order.
  static func arguments(after arguments: [String], output lines: [String]) throws -> [String]
}
