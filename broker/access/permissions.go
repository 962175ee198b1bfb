package access

import (
	"geomq/broker/gate"
	"geomq/broker/jsapi"
	"geomq/broker/members"
)

// Clients without credentials may publish and subscribe everywhere, read every
// stream and have consumers. What they may not do is below: write into streams
// of ours, move a group's consumer, or listen to our own requests, which name subjects
// that must stay unknown.

// resetsConsumers is an endpoint that each consumer serves itself, in account APP. A
// group's position is every region's, so that it is reset by an order to geomq.
const resetsConsumers = "CONSUMER.RESET.>"

// Permissions alone don't keep clients from these endpoints. JetStream publishes
// stored messages and its answers to whatever reply subject a request names, as
// itself and without asking for anybody's permissions: a client that asks for a
// message with the reply $JS.API.STREAM.PURGE.ORDERS@us-east would purge the
// log. Every request of account APP reaches the endpoints through the system
// account, whose mappings lead some to JudgedAPI; ours come in there under another
// subject, as the system user on APP's behalf.

// JudgedAPI is where requests for jsapi.Judged end. Package own answers them there.
const JudgedAPI = "geomq.judged."

// TeamsAPI is where all requests of teams' accounts end but those for entries. Package teams answers them there.
const TeamsAPI = "geomq.teams."

// systemMappings are the system account's, as pairs of the subject that is
// published to and the one meant.
func systemMappings() [][2]string {
	mappings := [][2]string{{jsapi.RawPrefix + ">", jsapi.Prefix + ">"}}
	for _, endpoint := range jsapi.Judged {
		mappings = append(mappings, [2]string{jsapi.Prefix + endpoint, JudgedAPI + endpoint})
	}
	return mappings
}

// ownSubjects are those that only geomq may use in account APP.
const ownSubjects = "geomq.>"

func clientNeverPublishes() []string {
	deny := []string{ownSubjects, "$JS.SNAPSHOT.>",
		// They tell of subscriptions, and so of tokens (see infos.go).
		"$SYS.REQ.ACCOUNT.>", "$SYS.REQ.SERVER.>"}
	return append(deny, jsapi.Prefix+resetsConsumers, "$JS.*.API."+resetsConsumers)
}

// clientNeverSubscribes leaves out the JetStream of other domains: those of leaf nodes are asked there.
func clientNeverSubscribes(domain string) []string {
	return []string{ownSubjects, publicAPI + ">", members.Subject + ">", gate.ShutSubject + ">", gate.QueueSubject + ">", "$JS.API.>", "$JS." + domain + ".API.>", "$JS.EVENT.ADVISORY.API", "$JS.SNAPSHOT.>"}
}
