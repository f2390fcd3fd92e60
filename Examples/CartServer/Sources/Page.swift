import AsyncAlgorithms
import CycladesActors
import Foundation
import Hummingbird
import ServiceLifecycle

/// `/page?user=alice` shows a cart, and follows it by server-sent events.
func addPage(to router: Router<BasicRequestContext>, _ cluster: ActorCluster) {
  router.get("page") { _, _ in
    Response(
      status: .ok, headers: [.contentType: "text/html; charset=utf-8"],
      body: .init(byteBuffer: ByteBuffer(string: page)))
  }
  router.get("events/:user") { request, context in
    let changes = try cluster.watch(Cart.self, context.text("user")) { try await $0.items() }
    // JSON has no line break, which would end the event.
    let events = changes.map { items in
      "retry: 1000\ndata: \(String(decoding: try JSONEncoder().encode(items), as: UTF8.self))\n\n"
    }
    // Proxies close a silent stream, nginx after a minute. Browsers ignore this comment.
    let heartbeats = AsyncTimerSequence.repeating(every: .seconds(15)).map { _ in ":\n\n" }
    let body = ResponseBody { writer in
      // The watch ends when the browser leaves, or this instance stops. A browser then reconnects.
      try await request.body.consumeWithCancellationOnInboundClose { _ in
        for try await text in merge(events, heartbeats).cancelOnGracefulShutdown() {
          try await writer.write(ByteBuffer(string: text))
        }
      }
      try await writer.finish(nil)
    }
    var response = Response(
      status: .ok, headers: [.contentType: "text/event-stream", .cacheControl: "no-store"],
      body: body)
    // Otherwise nginx holds events back until its buffer is full.
    response.headers[.init("X-Accel-Buffering")!] = "no"
    return response
  }
}

/// It is constant, and sets only `textContent`, so what users have typed stays text.
private let page = """
  <!doctype html>
  <html lang="en">
  <title>Cart</title>
  <link rel="icon" href="data:,">
  <h1></h1>
  <p role="status">Connecting</p>
  <ul></ul>
  <script>
    const user = new URLSearchParams(location.search).get("user") || "alice";
    const show = (selector, text) => { document.querySelector(selector).textContent = text; };
    show("h1", `The cart of ${user}`);
    function follow() {
      const events = new EventSource(`events/${encodeURIComponent(user)}`);
      events.onmessage = (event) => {
        const rows = Object.entries(JSON.parse(event.data)).sort().map(([item, count]) =>
          Object.assign(document.createElement("li"), { textContent: `${count} × ${item}` }));
        document.querySelector("ul").replaceChildren(...rows);
        show("p", "Up to date");
      };
      events.onerror = () => {
        show("p", "Reconnecting");
        // A browser gives up after an error page, as from a load balancer.
        if (events.readyState === EventSource.CLOSED) setTimeout(follow, 1000);
      };
    }
    follow();
  </script>
  """
