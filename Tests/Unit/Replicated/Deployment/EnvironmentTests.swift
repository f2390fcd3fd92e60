import CycladesReplicated
import Testing

struct EnvironmentTests {
  private func read(_ changes: [String: String?]) throws -> ReplicatedConfiguration {
    var environment = [
      "CYCLADES_CLUSTER": "shop", "CYCLADES_PEERS": "1=a:1,2=[::1]:2", "CYCLADES_DATA": "/data",
      "HOSTNAME": "my-shop-1",
      // Kubernetes injects these for services named cyclades, cyclades-http and cyclades-peers.
      "CYCLADES_PORT": "tcp://10.0.0.1:6379", "CYCLADES_HTTP_PORT": "tcp://10.0.0.2:80",
      "CYCLADES_PEERS_SERVICE_HOST": "10.0.0.3",
    ]
    for (key, value) in changes { environment[key] = value }
    return try ReplicatedConfiguration(environment: environment)
  }

  @Test func readsEveryValue() throws {
    let found = try read([
      "CYCLADES_CLUSTER": " 'shop'\r\n", "CYCLADES_DATA": "\"/my data\"\r", "CYCLADES_NODE": "1\n",
      "CYCLADES_LISTEN": "[::]:7300", "CYCLADES_HTTP": "0.0.0.0:7301 ", "CYCLADES_ZONE": "eu-1a",
      "CYCLADES_HTTP_PASSWORD_FILE": "/password", "CYCLADES_HTTP_HOSTS": "a.example, 'b',",
      "CYCLADES_WEIGHT": "2.5", "CYCLADES_FOUNDERS": "1", "CYCLADES_TLS_KEY": "\"\"",
    ])
    #expect((found.cluster, found.directory, found.node) == ("shop", "/my data", 1))
    #expect(found.listen == "[::]:7300" && found.http == "0.0.0.0:7301")
    #expect(found.httpPasswordFile == "/password" && found.httpHosts == ["a.example", "b"])
    #expect(found.zone == "eu-1a" && found.weight == 2.5)
    #expect(found.founders == [1] && found.joinsAutomatically && found.tls == nil)
  }

  @Test(arguments: [
    "1=a:1, 2=[::1]:2,", " 2 = [::1]:2 , 1 = a:1 ", "1=a:1\r\n2=[::1]:2\r\n", "1=a:1 2=[::1]:2",
    "\"1=a:1,2=[::1]:2\"", "\"1=a:1\",\"2=[::1]:2\"", "1='a:1',\n\t2='[::1]:2'",
  ])
  func readsPeersAsTyped(text: String) throws {
    #expect(try read(["CYCLADES_PEERS": text]).peers == [1: "a:1", 2: "[::1]:2"])
  }

  @Test func findsTheNodeByItsHost() throws {
    #expect(try read(["CYCLADES_NODE": ""]).node == 2)
    #expect(try read(["HOSTNAME": "shop-0.shop.team-1"]).node == 1)
    #expect(try read(["POD_NAME": "shop-0"]).node == 1)
    #expect(try read(["CYCLADES_NODE": "shop-0"]).node == 1)
    #expect(try read(["CYCLADES_PEERS": "1=my-shop-1.shop:1,2=my-shop-2.shop:1"]).node == 1)
  }

  @Test func anErrorNamesTheVariable() async {
    let cases: [String: [String?]] = [
      "CYCLADES_CLUSTER": [nil, "", " \n", "a\nb", String(repeating: "x", count: 256)],
      "CYCLADES_DATA": [nil, "''", "/data/${POD}"],
      "CYCLADES_PEERS": [
        nil, ",", "a:1,b:2", "0=a:1,2=b:1", "2=a:1,2=b:1", "1=a:1,2=a:1", "2=a", "2=", "2=a:0",
        "2=a:65536", "2=::1:7", "2=[]:7", "2=tcp://a:1", "1=a:1;2=b:1", "\"2=a:1", "1=a:1",
        "4294967296=a:1",
      ],
      "CYCLADES_NODE": ["0", "3", "-1", "one", "1.0"],
      "HOSTNAME": [nil, "laptop", "shop-2"],
      "CYCLADES_FOUNDERS": ["0", "3", "1,2"],
      "CYCLADES_LISTEN": ["7300", ":7300", "$(POD_IP):7300"],
      "CYCLADES_HTTP": ["true", "tcp://10.0.0.1:80"],
      "CYCLADES_ZONE": ["$(ZONE)"],
      "CYCLADES_WEIGHT": ["0", "nan", "1,5", "101"],
      "CYCLADES_TLS_KEY": ["key.pem"],
    ]
    for (key, values) in cases {
      for value in values {
        let error = await failure { _ = try read([key: value]) }
        #expect(error?.code == .badConfiguration, "\(key)=\(value ?? "unset")")
        #expect(error?.message.contains(key) == true, "\(key)=\(value ?? "unset")")
      }
    }
  }
}
