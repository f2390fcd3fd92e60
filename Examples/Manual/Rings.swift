import CycladesRing

func replace(_ ring: Ring, by larger: Ring) {
  let publisher = RingPublisher(ring)
  var reader = publisher.makeReader()
  publisher.publish(larger)
  print(reader.ring.owner(of: "user:1000").id)  // By the larger ring.
}

func route(on ring: Ring) throws {
  var load = try BoundedLoad(ring, factor: 1.25)
  let index = load.assign(Ring.position(of: "user:1000"))
  defer { load.release(index) }
  print("the request goes to", ring.members[index].id)
}
