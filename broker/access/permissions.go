package access

import (
	"geomq/broker/log/gate"
	"geomq/broker/server/jsapi"
)

// Clients without credentials may publish and subscribe to any subject, read every stream and create consumers. They
// may not publish to geomq's subjects, reset a group's consumer, or subscribe to geomq's own requests, which contain
// secret subjects.

// resetsConsumers is an endpoint that each consumer serves itself, in account APP. A group's position is shared by all
// regions, so it must be reset through geomq. Clients' requests are mapped to jsapi.VirtualReset first.
const resetsConsumers = "CONSUMER.RESET.>"

// Permissions alone cannot protect these endpoints. JetStream publishes stored messages and responses to any reply
// subject without a permission check, so a client that requests a message with the reply subject
// $JS.API.STREAM.PURGE.ORDERS@us-east would purge the log. All requests of account APP reach the endpoints through the
// system account, whose mappings redirect some of them to InterceptAPI. geomq sends its own requests under a different
// subject, as the system user on behalf of APP.

// InterceptAPI is the prefix to which requests for jsapi.Intercepted are redirected. Package tenants serves them.
const InterceptAPI = "geomq.judged."

// TeamsAPI is the prefix to which all requests of team accounts are redirected, except those that fetch messages.
// Package tenants serves them.
const TeamsAPI = "geomq.teams."

// systemMappings returns the subject mappings of the system account as (source, destination) pairs.
func systemMappings() [][2]string {
	mappings := [][2]string{{jsapi.RawPrefix + ">", jsapi.Prefix + ">"}}
	for _, endpoint := range jsapi.Intercepted {
		mappings = append(mappings, [2]string{jsapi.Prefix + endpoint, InterceptAPI + endpoint})
	}
	return mappings
}

// ownSubjects are those that only geomq may use in account APP.
const ownSubjects = "geomq.>"

func clientNeverPublishes() []string {
	deny := []string{ownSubjects, "$JS.SNAPSHOT.>",
		// These list subscriptions, which contain tokens (see infos.go).
		"$SYS.REQ.ACCOUNT.>", "$SYS.REQ.SERVER.>"}
	return append(deny, jsapi.Prefix+resetsConsumers, "$JS.*.API."+resetsConsumers)
}

// clientNeverSubscribes does not cover other JetStream domains, because leaf nodes receive their API requests there.
func clientNeverSubscribes(domain string) []string {
	return []string{ownSubjects, publicAPI + ">", gate.BlockedSubject + ">", gate.QueueSubject + ">", "$JS.API.>", "$JS." + domain + ".API.>", "$JS.EVENT.ADVISORY.API", "$JS.SNAPSHOT.>"}
}
