package access

import (
	"fmt"
	"strconv"
	"strings"

	"geomq/broker/server/datadir"
)

// Accounts returns the accounts section of the server configuration. It isolates clients from links: clients cannot see
// inter-region traffic, and link users cannot access streams. Each team gets an account of its name, in which geomq is
// a user of the same name. Leaf nodes without credentials connect as Client.
func Accounts(secret []byte, domain string, teams []string) string {
	user := func(name string) string {
		return fmt.Sprintf("{user: %q, password: %q}", name, Password(secret, name))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "accounts {\n  %s {\n    jetstream: enabled\n    mappings {\n", datadir.AppAccount)
	for _, m := range appMappings() {
		fmt.Fprintf(&b, "      %q: %q\n", m[0], m[1])
	}
	fmt.Fprintf(&b, "    }\n    users: [\n      %s\n", user(Agent))
	fmt.Fprintf(&b, "      {user: %q, permissions: {\n        publish: {deny: %s}\n        subscribe: {deny: %s}\n      }}\n    ]\n  }\n",
		Client, Quoted(clientNeverPublishes()), Quoted(clientNeverSubscribes(domain)))
	for _, team := range teams {
		fmt.Fprintf(&b, "  %q {jetstream: enabled, users: [%s]}\n", team, user(team))
	}
	fmt.Fprintf(&b, "  %s {users: [%s]}\n", LinkAccount, user(Link))
	fmt.Fprintf(&b, "  SYS {\n    mappings {\n")
	for _, m := range systemMappings() {
		fmt.Fprintf(&b, "      %q: %q\n", m[0], m[1])
	}
	fmt.Fprintf(&b, "    }\n    users: [%s]\n  }\n}\n", user(System))
	fmt.Fprintf(&b, "system_account: SYS\nno_auth_user: %q\n", Client)
	return b.String()
}

// Quoted formats texts as a list in server configuration syntax.
func Quoted(texts []string) string {
	each := make([]string, len(texts))
	for i, text := range texts {
		each[i] = strconv.Quote(text)
	}
	return "[" + strings.Join(each, ", ") + "]"
}
