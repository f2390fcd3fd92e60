/// The part that a map task writes itself, in a job whose output has the order of its input.
@usableFromInline final class DirectPart {
  @safe @exclusivity(unchecked) @usableFromInline var output: ReduceOutput

  init(_ file: any PartFile, columns: [OutputColumn], setup: JobSetup, memory: TaskMemory) throws {
    let rows = setup.writer(columns)
    // The task's own buffer for text holds cells of the input.
    output = ReduceOutput(
      memory, format: setup.format, rows: rows, to: try setup.partWriter(to: file, rows),
      text: try memory.heldMemory().sorted)
    rows.writeHeader(into: &output.text)
  }

  func finish() throws -> PartInfo {
    try output.finish()
    return try output.part.finish()
  }
}

extension JobSetup {
  func partWriter(to file: any PartFile, _ rows: RowWriter?) throws -> PartWriter {
    try PartWriter(
      to: file, compression: compression, syncs: syncs,
      parquet: tableOutput?.isParquet == true ? rows?.columns : nil)
  }
}
