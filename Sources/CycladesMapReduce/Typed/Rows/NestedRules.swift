internal import CycladesReplication
internal import FoundationEssentials

/// Reads the members of a file's nested values by the rules for its cells.
final class NestedRules {
  let optionals: OptionalProperties
  private let row: TableRow
  /// An error that must end the job, although a type's `init(from:)` may catch it.
  @safe @exclusivity(unchecked) var doubt: MapReduceError?
  /// The column of each root of the tree.
  @safe @exclusivity(unchecked) var columns: [(root: Int32, cell: Int)] = []
  private var dates: [String: DateRules] = [:]
  private let types: [String: TableOptions.ColumnType]

  init(_ row: TableRow, _ optionals: OptionalProperties) {
    self.row = row
    self.optionals = optionals
    types = Dictionary(row.request.types.map { (Self.folded($0), $1) }) { first, _ in first }
  }

  /// The form in which paths are compared.
  static func folded(_ path: String) -> String { ColumnNames.letters(path) }

  /// Such as `items.price`, for every element of a list.
  private func path(of node: Int32, in tree: ValueTree) -> String {
    var root = node
    while tree[root].parent >= 0 { root = tree[root].parent }
    let column = columns.first { $0.root == root }.map { row.names[$0.cell] }
    let members = tree.path(to: node).filter { $0.intValue == nil }.map(\.stringValue)
    return ((column.map { [$0] } ?? []) + members).joined(separator: ".")
  }

  /// Where a format has null, the default words for a missing value are ordinary text.
  func isMissing(_ node: Int32, of tree: ValueTree, as leaf: LeafType) -> Bool {
    guard tree[node].kind == .text, !(leaf.isText && row.missing.isDefault) else { return false }
    return row.missing.contains(tree.bytes(tree[node].bytes))
  }

  /// A node that has the value in the form of this type, which may be the node itself.
  func interpret(_ node: Int32, of tree: ValueTree, as leaf: LeafType, isMember: Bool) throws
    -> Int32
  {
    let kind = tree[node].kind
    if [.list, .record, .binary].contains(kind) { return node }
    let converts = isMember || tree[node].isUntyped
    if leaf == .date { try JobZone.current?.checkDefaultCalendar() }
    let result = tree.add()
    tree[result] = tree[node]
    do throws(DateRules.Fault) {
      switch leaf {
      case .string where converts && kind != .text:
        tree.set(
          result,
          text: kind == .null ? "" : tree.text(node) ?? tree.digits(node) ?? tree.excerpt(of: node))
      case .signed, .unsigned, .double, .float, .decimal:
        guard kind == .text, converts || leaf == .decimal else { return node }
        let digits = Array(try number(tree.bytes(tree[node].bytes).copied(), as: leaf).utf8)
        tree.set(result, .digits, bytes: digits.rawSpan)
      case .boolean where converts && kind != .boolean:
        guard let value = (tree.text(node) ?? tree.digits(node)).flatMap(CellText.boolean) else {
          return node
        }
        tree.set(result, .boolean, bits: value ? 1 : 0)
      case .date where kind != .date, .day where kind != .date:
        guard let text = tree.text(node) ?? tree.digits(node), Date(infinity: text) == nil else {
          return node
        }
        let bytes = Array(text.utf8)
        let stamp = try dateRules(path(of: node, in: tree)).checked(
          bytes.rawSpan, isNumber: kind != .text)
        tree.set(result, .date, double: Date(stamp, zone: tree.zone).timeIntervalSinceReferenceDate)
      case .duration:
        guard let text = tree.digits(node) ?? tree.text(node),
          let number = BigDecimal(Array(text.utf8))
        else { return node }
        let name = path(of: node, in: tree)
        tree.set(
          result, .duration, bits: try Duration(number, name, types[Self.folded(name)]).attoseconds)
      default: return node
      }
    } catch {
      let name = path(of: node, in: tree).utf8.excerpt()
      let fault = MapReduceError(
        error.code, "column \(name) has \(tree.excerpt(of: node)), which \(error.reason)")
      if error.code != .job { doubt = fault }
      throw DecodingError.typeMismatch(Any.self, .init(fault, tree.path(to: node)))
    }
    return result
  }

  private func dateRules(_ name: String) -> DateRules {
    if let known = dates[name] { return known }
    var format: String?
    if case .date(let own) = types[Self.folded(name)] { format = own }
    let evidence = row.request.profile[NestedEvidence.key(name)].evidence.intersection(.orders)
    let rules = DateRules(name, given: format, order: nil, evidence, row.layout, row.request)
    if dates.count < NestedEvidence.pathsMax { dates[name] = rules }
    return rules
  }

  /// Text as JSON would write its number.
  private func number(_ cell: [UInt8], as leaf: LeafType) throws(DateRules.Fault) -> String {
    if leaf == .double || leaf == .float, let special = Double(cell.text), !special.isFinite,
      !special.isNaN || row.layout.isExport
    {
      return cell.text
    }
    let text = Amount.stripped(Array(cell.text.trimmed.utf8))
    let (point, comma) = (BigDecimal(text), BigDecimal(text, mark: .comma))
    if let point, let comma, point != comma, row.options.decimalMark == nil, text.contains(.comma) {
      throw .init(
        reason: "may be \(point) or \(comma); choose with --decimal point or --decimal comma",
        code: .input)
    }
    guard
      let number = row.options.decimalMark.map({ $0 == .point ? point : comma }) ?? point ?? comma
    else { throw .init(reason: "is not a number") }
    return number.description
  }
}

extension Duration {
  /// A bare number has no unit, and programs differ: pandas writes milliseconds.
  init(_ number: BigDecimal, _ column: String, _ type: TableOptions.ColumnType?) throws(DateRules
    .Fault)
  {
    guard case .duration(let unit) = type, let places = TableOptions.ColumnType.units[unit] else {
      throw .init(
        reason:
          "is a duration without a unit; choose with --type '\(column)=duration:ms', or s, us or ns",
        code: .input)
    }
    guard let attoseconds = number.mantissa(places: 18 - places) else {
      throw .init(reason: "is not a duration")
    }
    self.init(attoseconds: attoseconds)
  }
}
