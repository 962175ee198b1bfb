package access

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// internalNamespaces are the second tokens of the brokers' subjects below "geomq.", except for confirm and fetch.
var internalNamespaces = []string{
	"ask", "batch", "consumers", "control", "echo", "handover", "heard", "hole", "inbox", "j", "judged", "later", "later-peer", "of", "order", "override", "protected", "q", "r", "raw", "read",
	"recovered", "restored", "rocketmq", "seal", "store", "teams", "to", "virtual",
}

// ForLeaf adapts a client's permissions to a leaf node connection, so that it may publish to geomq.confirm.* and geomq.fetch.*.
//
// The server checks a client's subject after mapping it, but a leaf node's before, and a deny rule cannot have exceptions. So
// the rule for ownSubjects is replaced: subjects of three tokens are denied by namespace, and all others by their length.
func ForLeaf(client *server.Permissions) *server.Permissions {
	if client == nil || client.Publish == nil || !slices.Contains(client.Publish.Deny, ownSubjects) {
		return client
	}
	deny := slices.DeleteFunc(slices.Clone(client.Publish.Deny), func(subject string) bool { return subject == ownSubjects })
	deny = append(deny, "geomq.*", "geomq.*.*.>")
	for _, namespace := range internalNamespaces {
		deny = append(deny, "geomq."+namespace+".>")
	}
	leaf := *client
	leaf.Publish = &server.SubjectPermission{Allow: client.Publish.Allow, Deny: deny}
	return &leaf
}
