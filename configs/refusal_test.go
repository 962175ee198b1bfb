package configs

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// good is a valid file. Each case below adds one error.
const good = "region: us-east\ndata: d\n"

// Common prefixes of the cases.
const (
	twoRegions = good + "regions: [us-east, eu-west]\n"
	oneLog     = good + "logs:\n- name: ORDERS\n  topics: [orders.>]\n"
	witness    = "region: office\ndata: d\nrole: witness\nregions: [us-east, eu-west]\n"
	twoNodes   = "broker: {nodes: [us-east-1, us-east-2]}\n"
	exposed    = good + "insecure: true\ngossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}\n"
)

var refusals = []struct {
	name, file string
	path       string // path of the expected problem
	line       int
	words      string // expected substring of its text
	only       bool   // no other problem may be reported
}{
	// File syntax and structure.
	{"no YAML", good + "logs: [", "", 3, "not valid YAML", true},
	{"tab", "region: us-east\n\tdata: d\n", "", 2, "not valid YAML", true},
	{"a list", "- a\n", "", 1, "is a list, not a mapping", true},
	{"text", "hello\n", "", 1, "is text, not a mapping", true},
	{"empty", "", "region", 0, "is required", false},
	{"only a comment", "# nothing\n", "data", 0, "is required", false},
	{"null", "~\n", "data", 0, "is required", false},
	{"two documents", good + "---\nregion: eu-west\n", "", 3, "second document", true},
	{"broken second document", good + "---\nregion: [\n", "", 4, "not valid YAML", true},
	{"field twice", good + "data: e\n", "data", 3, "a duplicate, first defined in line 2", true},
	{"section twice", good + "link: {credit: 2MiB}\nlink: {}\n", "link", 4, "a duplicate", true},
	{"unknown field", good + "insecur: true\n", "insecur", 3, "did you mean insecure?", true},
	{"unknown field of a log", oneLog + "  topcis: [a.b]\n", "logs[0].topcis", 6, "did you mean topics?", true},
	{"hyphen for underscore", oneLog + "  dedupe-window: 1m\n", "logs[0].dedupe-window", 6, "did you mean dedupe_window?", true},
	{"field one level too high", oneLog + "  max_age: 7d\n", "logs[0].max_age", 6, "did you mean retention.max_age?", true},
	{"unlike any field", good + "link: {weather: fine}\n", "link.weather", 3, "valid fields are credit, frame", true},
	{"non-string key", good + "? [a, b]\n: c\n", "?", 3, "unknown field", true},
	{"key with an escape sequence", good + "\"\\e[31m\": c\n", `"\x1b[31m"`, 3, "unknown field", true},
	{"alias", "region: &r us-east\ndata: *r\n", "data", 2, "is an alias (*r)", true},
	{"merge key", good + "link: &l {credit: 2MiB}\nbroker:\n  <<: *l\n", "broker.\"<<\"", 5, "merge keys", true},
	{"no value", good + "logs:\n", "logs", 3, "has no value", true},
	{"empty text", good + "node: ''\n", "node", 3, "is empty", true},

	// Kinds of values.
	{"flag for text", "region: us-east\ndata: true\n", "data", 2, "is true or false, not text", true},
	{"list for text", good + "node: [a]\n", "node", 3, "is a list, not text", true},
	{"text for flag", good + "insecure: maybe\n", "insecure", 3, "write true or false", true},
	{"number for flag", good + "insecure: 2\n", "insecure", 3, "write true or false", true},
	{"text for number", good + "broker: {brokers: three}\n", "broker.brokers", 3, "is text, not a whole number", true},
	{"octal", good + "broker: {brokers: 01}\n", "broker.brokers", 3, "not a whole number in plain digits", true},
	{"fraction", good + "broker: {brokers: 1.5}\n", "broker.brokers", 3, "not a whole number", true},
	{"number beyond 64 bits", good + "broker: {brokers: 99999999999999999999}\n", "broker.brokers", 3, "not a whole number", true},
	{"text for list", good + "regions: us-east, eu-west\n", "regions", 3, "is text, not a list", true},
	{"text for section", good + "listen: 4222\n", "listen", 3, "is a number, not a mapping", true},
	{"mapping for logs", good + "logs: {name: A}\n", "logs", 3, "is a mapping, not a list of logs", true},
	{"text for a log", good + "logs:\n- ORDERS\n", "logs[0]", 4, "is text, not a mapping", true},
	{"too many queues", oneLog + "  queues: 65\n", "logs[0].queues", 6, "allowed values are 1 to 64", true},
	{"key token out of range", oneLog + "  key: {token: -1}\n", "logs[0].key.token", 6, "allowed values are 0 to 16", true},
	{"two keys", oneLog + "  key: {token: 2, header: Customer}\n", "logs[0].key", 6, "keep one of them", true},
	{"invalid key header", oneLog + "  key: {header: 'Customer:'}\n", "logs[0].key.header", 6, "no spaces or colons", true},
	{"topic with a mapping function", good + "logs:\n- {name: A, queues: 2, topics: [a.$1.>]}\n", "logs[0].topics[0]", 4, "choose another token", true},
	{"flag in a list", oneLog + "- name: B\n  topics:\n  - b.c\n  - true\n", "logs[1].topics[1]", 9, "is true or false, not text", true},
	{"own tag", good + "node: !secret x\n", "node", 3, `of type "!secret"`, true},

	// Units.
	{"size in an unknown unit", good + "link: {credit: 16M}\n", "link.credit", 3, `the unit "M"`, true},
	{"size without a number", good + "link: {credit: lots}\n", "link.credit", 3, "not a size", true},
	{"fraction of a byte", good + "link: {credit: 1.5}\n", "link.credit", 3, "a fraction needs a unit", true},
	{"size with a comma", good + "link: {credit: '1,5MiB'}\n", "link.credit", 3, "decimal point", true},
	{"size with grouped digits", good + "link: {credit: 10 000 kB}\n", "link.credit", 3, "decimal point", true},
	{"duration with a comma", good + "link: {heartbeat: '1,5s'}\n", "link.heartbeat", 3, "decimal point", true},
	{"list for size", good + "link: {credit: [1]}\n", "link.credit", 3, "is a list, not a size", true},
	{"size too large", good + "broker: {max_store: 9000000TiB}\n", "broker.max_store", 3, "64 bits", true},
	{"duration without a unit", good + "link: {heartbeat: 5}\n", "link.heartbeat", 3, "has no unit; write e.g. 5s", true},
	{"duration in an unknown unit", good + "link: {heartbeat: 5M}\n", "link.heartbeat", 3, `the unit "M"`, true},
	{"size for a duration", oneLog + "  retention: {max_age: 10GB}\n", "logs[0].retention.max_age", 6, `the unit "GB"`, true},
	{"flag for a duration", good + "link: {heartbeat: true}\n", "link.heartbeat", 3, "not a duration", true},
	{"duration too long", oneLog + "  retention: {max_age: 99999w}\n", "logs[0].retention.max_age", 6, "292 years", true},

	// Names.
	{"no region", "data: d\n", "region", 0, "is required", true},
	{"no data", "region: us-east\n", "data", 0, "is required", true},
	{"data under ~", "region: us-east\ndata: ~/geomq\n", "data", 2, "only a shell", true},
	{"data with a NUL", "region: us-east\ndata: \"a\\0b\"\n", "data", 2, "not a valid directory name", true},
	{"region in capitals", "region: US-East\ndata: d\n", "region", 1, "not a region name", true},
	{"reserved region name", "region: all\ndata: d\n", "region", 1, "merged views", true},
	{"region too long for its node", "region: " + strings.Repeat("a", 62) + "\ndata: d\n", "node", 0, "64 characters", true},
	{"node with a dot", good + "node: a.b\n", "node", 3, "not a node name", true},
	{"overlong name", good + "node: " + strings.Repeat("a", 9999) + "\n", "node", 3, "9999 characters", true},
	{"own region missing", good + "regions: [eu-west]\n", "regions", 3, `does not include this node's own region "us-east"`, true},
	{"no regions", good + "regions: []\n", "regions", 3, "does not include this node's own region", true},
	{"region twice", twoRegions[:len(twoRegions)-2] + ", eu-west]\n", "regions[2]", 3, "a duplicate", true},
	{"bad region in the list", good + "regions: [us-east, eu_west]\n", "regions[1]", 3, "not a region name", true},
	{"too many regions", good + "regions: [us-east" + numbered(", r%d", 64) + "]\n", "regions", 3, "lists 65 regions, the limit is 64", true},

	// Witnesses and failover.
	{"unknown role", good + "role: judge\n", "role", 3, "valid values are region, witness", true},
	{"unlisted witness", witness + "witnesses: [lobby]\n", "witnesses", 5, `does not include this node's own site "office"`, true},
	{"witness without regions", "region: office\ndata: d\nrole: witness\nwitnesses: [office]\n", "regions", 0, "is required", true},
	{"a witness with logs", witness + "witnesses: [office]\nlogs:\n- name: A\n  topics: [a]\n", "logs", 6, "a witness holds no logs", true},
	{"a region that is a witness", good + "witnesses: [us-east]\n", "witnesses[0]", 3, "is a region, which votes anyway", true},
	{"witness twice", good + "witnesses: [a, a]\n", "witnesses[1]", 3, "a duplicate", true},
	{"impatient", good + "failover: {down_after: 1s}\n", "failover.down_after", 3, "allowed values are 2s to 1h", true},
	{"unknown takeover", good + "failover: {takeover: never}\n", "failover.takeover", 3, "valid values are auto, manual", true},

	// Listeners.
	{"no port", good + "listen: {nats: 127.0.0.1}\n", "listen.nats", 3, "missing port", true},
	{"empty port", good + "listen: {nats: '127.0.0.1:'}\n", "listen.nats", 3, "port is missing", true},
	{"port beyond 65535", good + "listen: {admin: '127.0.0.1:65536'}\n", "listen.admin", 3, "out of range", true},
	{"overlong port", good + "listen: {admin: '127.0.0.1:99999999999999999999'}\n", "listen.admin", 3, "out of range", true},
	{"negative port", good + "listen: {admin: '127.0.0.1:-1'}\n", "listen.admin", 3, "is not a number", true},
	{"named port", good + "listen: {admin: '127.0.0.1:http'}\n", "listen.admin", 3, "is not a number", true},
	{"no host", good + "listen: {nats: ':4222'}\n", "listen.nats", 3, "has no host", true},
	{"IPv6 without brackets", good + "listen: {nats: '::1:4222'}\n", "listen.nats", 3, "not a host:port", true},
	{"no IP address", good + "listen: {nats: '127.0.0.256:1'}\n", "listen.nats", 3, "is not a valid IP address", true},
	{"host with a scheme", good + "listen: {nats: 'nats://a:1'}\n", "listen.nats", 3, "not a host:port", true},
	{"overlong host", good + "listen: {nats: '" + strings.Repeat("a.", 127) + "a:1'}\n", "listen.nats", 3, "longer than 253", true},
	{"overlong label", good + "listen: {nats: '" + strings.Repeat("a", 64) + ":1'}\n", "listen.nats", 3, "more than 63", true},
	{"label with a hyphen in front", good + "listen: {nats: 'a.-b:1'}\n", "listen.nats", 3, "begins or ends with a hyphen", true},
	{"host with a space", good + "listen: {nats: 'a b:1'}\n", "listen.nats", 3, "neither an IP address nor a host name", true},
	{"host with an empty label", good + "listen: {nats: 'a..b:1'}\n", "listen.nats", 3, "empty label", true},
	{"NATS beyond loopback", good + "listen: {nats: '10.0.0.5:4222'}\n", "listen.nats", 3, "insecure: true", false},
	{"cluster beyond loopback", good + "listen: {cluster: '[2001:db8::1]:6222'}\n", "listen.cluster", 3, "insecure: true", false},
	{"gossip beyond loopback", good + "listen: {gossip: 'node.example.com:7946'}\n", "listen.gossip", 3, "insecure: true", false},
	{"admin beyond loopback", good + "listen: {admin: 'localhost.example.com:80'}\n", "listen.admin", 3, "insecure: true", false},
	{"anybody may connect", good + "tls: {cert: c, key: k, ca: a, verify: false}\nlisten: {nats: '10.0.0.5:4222'}\n", "listen.nats", 4, "tls.verify", false},
	{"anybody may connect in clear", good + "tls: {cert: c, key: k, ca: a, optional: true}\nlisten: {nats: '10.0.0.5:4222'}\n", "listen.nats", 4, "tls.optional", false},
	{"optional TLS without a certificate", good + "tls: {optional: true}\n", "tls.optional", 3, "needs tls.cert", true},
	{"certificate without key", good + "tls: {cert: c, ca: a}\n", "tls.cert", 3, "tls.key", true},
	{"certificate without authority", good + "tls: {cert: c, key: k}\n", "tls.ca", 3, "give both or neither", true},
	{"everything listens", good + "listen: {nats: '0.0.0.0:4222'}\n", "listen.nats", 3, "insecure: true", false},
	{"same port", good + "listen:\n  nats: 127.0.0.1:80\n  admin: 127.0.0.1:80\n", "listen.admin", 5, "already taken by listen.nats", true},
	{"same port as a default", good + "listen: {admin: '127.0.0.1:4222'}\n", "listen.admin", 3, "already taken by listen.nats", true},
	{"same port on localhost", good + "listen: {admin: 'LOCALHOST:4222'}\n", "listen.admin", 3, "already taken", true},
	{"same port on localhost, by IPv6", good + "listen: {nats: 'localhost:1', admin: '[::1]:1'}\n", "listen.admin", 3, "already taken", true},
	{"same port on one host", exposed + "listen: {nats: 'A.example.com:1', admin: 'a.example.com:1'}\n", "listen.admin", 5, "already taken", true},
	{"same port on all addresses", exposed + "listen: {admin: '[::]:4222'}\nadvertise: {admin: 'a:1'}\n", "listen.admin", 5, "already taken", true},
	{"same port, equivalent address", good + "listen: {admin: '[::ffff:127.0.0.1]:4222'}\n", "listen.admin", 3, "already taken", true},
	{"all addresses advertised", exposed + "listen: {nats: '0.0.0.0:4222'}\n", "advertise.nats", 0, "is required, because listen.nats", true},
	{"all IPv6 addresses advertised", exposed + "listen: {gossip: '[::]:0'}\n", "advertise.gossip", 0, "is required", true},
	{"0.0.0.0 advertised", good + "advertise: {admin: '0.0.0.0:8300'}\n", "advertise.admin", 3, "can't be dialled", true},
	{"port 0 advertised", good + "advertise: {admin: 'a:0'}\n", "advertise.admin", 3, "port 0", true},

	// Gossip.
	{"member without a port", good + "gossip: {join: ['a:1', b]}\n", "gossip.join[1]", 3, "missing port", true},
	{"member with port 0", good + "gossip: {join: ['a:0']}\n", "gossip.join[0]", 3, "port 0", true},
	{"key and key file", good + "gossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==, key_file: f}\n", "gossip.key_file", 3, "keep one", true},
	{"no key beyond loopback", good + "insecure: true\nlisten: {nats: '10.0.0.5:4222'}\n", "gossip.key", 0, "is required", true},
	{"key of 15 bytes", good + "gossip: {key: MDEyMzQ1Njc4OWFiY2Rl}\n", "gossip.key", 3, "has 15 bytes, not 16, 24 or 32", true},
	{"key in hexadecimal", good + "gossip: {key: x0123456789abcdef}\n", "gossip.key", 3, "not base64", true},
	{"key over two lines", good + "gossip: {key: \"MDEyMzQ1Njc4\\nOWFiY2RlZg==\"}\n", "gossip.key", 3, "several lines", true},

	// Broker and link.
	{"no broker", good + "broker: {brokers: 0}\n", "broker.brokers", 3, "allowed values are 1 to 64", true},
	{"too many brokers", good + "broker: {brokers: 65, routes: ['a:1']}\n", "broker.brokers", 3, "allowed values are 1 to 64", true},
	{"two brokers", oneLog + "  mode: single\nbroker: {brokers: 2, routes: ['a:1']}\n", "broker.brokers", 7, "is 2, but a cluster needs 3", true},
	{"two brokers with sync logs", oneLog + "  mode: sync\nbroker: {brokers: 2, routes: ['a:1']}\n", "broker.brokers", 7, "is 2, but a cluster needs 3", true},
	{"brokers without routes", good + "broker: {brokers: 3}\n", "broker.routes", 3, "is required with 3 brokers", true},
	{"routes of a sole broker", good + "broker: {routes: ['a:1']}\n", "broker.routes", 3, "broker.brokers is 1", true},
	{"bad route", good + "broker: {brokers: 3, routes: [a]}\n", "broker.routes[0]", 3, "missing port", true},
	{"payload too small", good + "broker: {max_payload: 63KiB}\n", "broker.max_payload", 3, "allowed values are 64KiB to 8MiB", true},
	{"payload too large", good + "broker: {max_payload: 9MiB}\n", "broker.max_payload", 3, "allowed values are 64KiB to 8MiB", true},
	{"negative store", good + "broker: {max_store: -1}\n", "broker.max_store", 3, "is negative", true},
	{"credit too small", good + "link: {credit: 1023KiB}\n", "link.credit", 3, "allowed values are 1MiB to 1GiB", true},
	{"credit too large", good + "link: {credit: 1025MiB}\n", "link.credit", 3, "allowed values are 1MiB to 1GiB", true},
	{"frame too small", good + "link: {frame: 65535}\n", "link.frame", 3, "allowed values are 64KiB to 256KiB", true},
	{"frame too large", good + "link: {frame: 257KiB}\n", "link.frame", 3, "allowed values are 64KiB to 256KiB", true},
	{"frame beyond half the credit", good + "link:\n  credit: 400KiB\n  frame: 256KiB\n", "link.frame", 5, "more than half of link.credit (400KiB)", false},
	{"open_wait too long", good + "broker: {open_wait: 2h}\n", "broker.open_wait", 3, "allowed values are 0s to 1h", true},
	{"more than half the disk free", good + "disk: {stop_replicas: 51}\n", "disk.stop_replicas", 3, "allowed values are 1 to 50", true},
	{"origins fenced before replicas stop", good + "disk: {fence_origins: 10}\n", "disk.fence_origins", 3, "not below disk.stop_replicas (10)", true},
	{"a negative memory limit", good + "memory: {limit: -1}\n", "memory.limit", 3, "negative", true},
	{"a negative scrub rate", good + "scrub: {rate: -1}\n", "scrub.rate", 3, "negative", true},
	{"heartbeat too often", good + "link: {heartbeat: 99ms}\n", "link.heartbeat", 3, "allowed values are 100ms to 10s", true},
	{"heartbeat too seldom", good + "link: {heartbeat: 11s}\n", "link.heartbeat", 3, "allowed values are 100ms to 10s", true},
	{"compression unknown", good + "link: {compression: gzip}\n", "link.compression", 3, "valid values are zstd, s2, none", true},
	{"override to the own region", twoRegions + "link:\n  via:\n    us-east: h:1\n", "link.via.us-east", 6, "own region", true},
	{"override to an unknown region", twoRegions + "link:\n  via:\n    mars: h:1\n", "link.via.mars", 6, `"mars" is not one of the deployment's regions`, true},
	{"override to no region", twoRegions + "link:\n  via:\n    a.b: h:1\n", `link.via."a.b"`, 6, `"a.b" is not one of the deployment's regions`, true},
	{"override without a port", twoRegions + "link:\n  via:\n    eu-west: tunnel\n", "link.via.eu-west", 6, "not a host:port", true},
	{"override to port 0", twoRegions + "link:\n  via:\n    eu-west: tunnel:0\n", "link.via.eu-west", 6, "port 0 can't be dialled", true},
	{"override to a wildcard address", twoRegions + "link:\n  via:\n    eu-west: 0.0.0.0:1\n", "link.via.eu-west", 6, "can't be dialled", true},
	{"override that is a URL", twoRegions + "link:\n  via:\n    eu-west: nats://h:1\n", "link.via.eu-west", 6, "not a host:port", true},
	{"override without a value", twoRegions + "link:\n  via:\n    eu-west:\n", "link.via.eu-west", 6, "has no value", true},
	{"override to a list", twoRegions + "link:\n  via:\n    eu-west: [h:1]\n", "link.via.eu-west", 6, "is a list, not text", true},
	{"override twice", twoRegions + "link:\n  via:\n    eu-west: h:1\n    eu-west: h:2\n", "link.via.eu-west", 7, "a duplicate, first defined in line 6", true},
	{"override of a flag", twoRegions + "link:\n  via:\n    true: h:1\n", "link.via.true", 6, "the region is true or false", true},
	{"overrides as text", twoRegions + "link:\n  via: h:1\n", "link.via", 5, "is text, not a mapping", true},
	{"too many overrides", twoRegions + "link:\n  via: {" + numbered("r%d: 'h:1', ", 65) + "}\n", "link.via", 5, "lists 65 regions", true},

	// Logs.
	{"log without a name", good + "logs:\n- topics: [a.b]\n", "logs[0].name", 4, "is required", true},
	{"log without topics", good + "logs:\n- name: A\n", "logs[0].topics", 4, "is required", true},
	{"log with no topic", good + "logs:\n- name: A\n  topics: []\n", "logs[0].topics", 5, "is required", true},
	{"name with a queue suffix", good + "logs:\n- name: ORDERS-1\n  topics: [a]\n", "logs[0].name", 4, "ends like a queue's stream", true},
	{"name with a dot", good + "logs:\n- name: a.b\n  topics: [a]\n", "logs[0].name", 4, "not a log name", true},
	{"reserved log name", good + "logs:\n- name: geomq_x\n  topics: [a]\n", "logs[0].name", 4, "geomq's own streams", true},
	{"name twice", oneLog + "- name: ORDERS\n  topics: [b]\n", "logs[1].name", 6, "already the name of logs[0]", true},
	{"name twice but for case", oneLog + "- name: Orders\n  topics: [b]\n", "logs[1].name", 6, "already the name of logs[0]", true},
	{"topic for everything", good + "logs:\n- name: A\n  topics: ['>']\n", "logs[0].topics[0]", 5, "not a topic", true},
	{"topic of NATS", good + "logs:\n- name: A\n  topics: [$JS.x]\n", "logs[0].topics[0]", 5, "belongs to NATS", true},
	{"topic of geomq", good + "logs:\n- name: A\n  topics: [geomq.x]\n", "logs[0].topics[0]", 5, "belongs to geomq", true},
	{"topic with an empty token", good + "logs:\n- name: A\n  topics: [a..b]\n", "logs[0].topics[0]", 5, "empty token", true},
	{"overlong topic", good + "logs:\n- name: A\n  topics: [" + strings.Repeat("a.", 300) + "a]\n", "logs[0].topics[0]", 5, "601 characters", true},
	{"topics overlap in a log", good + "logs:\n- name: A\n  topics:\n  - a.>\n  - a.b\n", "logs[0].topics[1]", 7, `"a.b" overlaps "a.>" of the same log`, true},
	{"topics overlap between logs", oneLog + "- name: B\n  topics:\n  - b\n  - orders.*\n", "logs[1].topics[1]", 9, `"orders.*" overlaps "orders.>" of log ORDERS (logs[0].topics[0])`, true},
	{"maximum delay too long", oneLog + "  later: 2000d\n", "logs[0].later", 6, "2000d is out of range; allowed values are 1s to 366d", true},
	{"topic overlaps delayed subjects", oneLog + "  later: 1d\n- name: B\n  topics: [later.*.x]\n", "logs[1].topics[0]", 8, `"later.*.x" overlaps "later.orders.>", which is reserved for delayed messages of log "ORDERS"`, true},
	{"name of a delayed-message log", oneLog + "  later: 1d\n- name: orders-later\n  topics: [b]\n", "logs[1].name", 7, `"ORDERS-LATER" is the delayed-message log of "ORDERS"`, true},
	{"log in no region", oneLog + "  regions: []\n", "logs[0].regions", 6, "is empty", true},
	{"log in an unknown region", oneLog + "  regions: [us-east, mars]\n", "logs[0].regions[1]", 6, `"mars" is not one of the deployment's regions (us-east)`, true},
	{"log in a region twice", oneLog + "  regions: [us-east, us-east]\n", "logs[0].regions[1]", 6, "a duplicate", true},
	{"log in too many regions", oneLog + "  regions: [us-east" + numbered(", r%d", 64) + "]\n", "logs[0].regions", 6, "lists 65 regions, the deployment has 1", true},
	{"one queue for all masters", oneLog + "  mode: multi-master\nbroker: {brokers: 3, routes: ['h:1']}\n", "logs[0].mode", 6, "but it has one", true},
	{"async without nodes", oneLog + "  mode: async\n", "logs[0].mode", 6, "async needs broker.nodes", true},
	{"another mode with nodes", oneLog + "  mode: single\n" + twoNodes, "logs[0].mode", 6, "single cannot be combined with broker.nodes", true},
	{"double write with two slaves", oneLog + "  mode: sync\nbroker: {nodes: [us-east-1, b, c]}\n", "logs[0].mode", 6, "needs a master and one slave", true},
	{"double write without fsync", oneLog + "  mode: sync\n  flush: async\n" + twoNodes, "logs[0].mode", 6, "flush: async contradicts", true},
	{"too many queues with nodes", oneLog + numbered("- {name: L%[1]d, topics: [l%[1]d.>], queues: 64}\n", 250) + twoNodes, "logs", 3, "16001 queues in total, the limit is 16000", true},
	{"nodes without this one", good + "broker: {nodes: [a, b]}\n", "broker.nodes", 3, `does not include this node, "us-east-1"`, true},
	{"one node of several", good + "broker: {nodes: [us-east-1]}\n", "broker.nodes", 3, "lists only one node", true},
	{"node twice", good + "broker: {nodes: [us-east-1, us-east-1]}\n", "broker.nodes[1]", 3, "a duplicate", true},
	{"node named after a region", good + "broker: {nodes: [us-east-1, us-east]}\n", "broker.nodes[1]", 3, "is the name of a region", true},
	{"invalid node name", good + "broker: {nodes: [us-east-1, A]}\n", "broker.nodes[1]", 3, "not a node name", true},
	{"nodes that are a cluster", good + "broker: {nodes: [us-east-1, us-east-2], brokers: 2, routes: ['a:1']}\n", "broker.brokers", 3, "has a broker of its own", true},
	{"too many nodes", good + "broker: {nodes: [us-east-1" + numbered(", n%d", 7) + "]}\n", "broker.nodes", 3, "the limit is 7", true},
	{"witness among the nodes", good + "broker: {nodes: [us-east-1, us-east-2], witness: us-east-2}\n", "broker.witness", 3, "vote anyway", true},
	{"witness without nodes", good + "broker: {witness: eu-west-1}\n", "broker.witness", 3, "broker.nodes, which is empty", true},
	{"mode unknown", oneLog + "  mode: double\n", "logs[0].mode", 6, `"double" is unknown; valid values are single, multi-master, async, sync`, true},
	{"sync on one broker", oneLog + "  mode: sync\n", "logs[0].mode", 6, "broker.brokers is 1", true},
	{"flush unknown", oneLog + "  flush: always\n", "logs[0].flush", 6, "valid values are async, sync", true},
	{"negative age", oneLog + "  retention: {max_age: -1h}\n", "logs[0].retention.max_age", 6, "is negative", true},
	{"age below a second", oneLog + "  retention: {max_age: 999ms}\n", "logs[0].retention.max_age", 6, "less than the minimum, 1s", true},
	{"negative size", oneLog + "  retention: {max_bytes: -1GiB}\n", "logs[0].retention.max_bytes", 6, "-1GiB is negative", true},
	{"negative count", oneLog + "  retention: {max_entries: -1}\n", "logs[0].retention.max_entries", 6, "-1 is negative", true},
	{"more regions than there are", oneLog + "  max_unreplicated: {entries: 5, regions: 7}\n", "logs[0].max_unreplicated.regions", 6, "not possible", false},
	{"unknown action", oneLog + "  max_unreplicated: {action: panic}\n", "logs[0].max_unreplicated.action", 6, "warn", false},
	{"window too short", oneLog + "  dedupe_window: 99ms\n", "logs[0].dedupe_window", 6, "allowed values are 100ms to 1d", true},
	{"window too long", oneLog + "  dedupe_window: 25h\n", "logs[0].dedupe_window", 6, "allowed values are 100ms to 1d", true},
	{"zero window", oneLog + "  dedupe_window: 0s\n", "logs[0].dedupe_window", 6, "not allowed here", true},
	{"window beyond the age", oneLog + "  dedupe_window: 2m\n  retention: {max_age: 1m}\n", "logs[0].dedupe_window", 6, "longer than retention.max_age (1m)", true},
	{"too many logs", good + "logs:" + numbered("\n- {name: L%d_, topics: [a%[1]d]}", 1001), "logs", 3, "lists 1001 logs, the limit is 1000", true},
	{"too many topics", good + "logs:\n- name: A\n  topics: [a" + numbered(", a.%d", 10_000) + "]", "logs", 3, "have 10001 topics", true},
	{"too large a file", good + "#" + strings.Repeat("x", maxFile), "", 0, "larger than 1MiB", true},
}

func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestEachErrorIsReportedWithItsPath(t *testing.T) {
	for _, r := range refusals {
		t.Run(r.name, func(t *testing.T) {
			c, err := Parse([]byte(r.file))
			var found Problems
			if !errors.As(err, &found) || c != nil {
				t.Fatalf("accepted, or refused without Problems: %v", err)
			}
			if r.only && len(found) != 1 {
				t.Errorf("one error produced %d problems:\n%v", len(found), found)
			}
			for _, p := range found {
				if p.Path == r.path && p.Line == r.line && strings.Contains(p.Text, r.words) {
					return
				}
			}
			t.Errorf("want %q in line %d with %q, got:\n%v", r.path, r.line, r.words, found)
		})
	}
}
