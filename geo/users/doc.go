// Package users authenticates users and holds their permissions, as defined in the users file.
//
//	directory, err := users.New(list, teams, false)
//	if u := directory.ByPassword(name, password); u == nil {
//		// unknown user or wrong password
//	}
//
// A Directory is immutable; reloading the file creates a new one. A nil *Directory has no users and refuses no one,
// like a deployment without a users file.
//
// Passwords are stored as bcrypt hashes, which take about 50 ms of CPU to verify. Results are therefore cached for the
// life of the process, across directories, and at most half of the CPUs verify at once. An unknown name takes as long
// as a wrong password.
//
// A node reads the users file four times a second, and disconnects users who were removed or changed. An invalid or
// empty file changes nothing, because a full disk leaves such files. A change applies after 250 ms without another,
// because editors write in pieces. Nodes compare a digest of their users, which ignores comments and the order of
// entries.
//
// # Teams
//
// Teams choose the names of their groups independently, so access is decided by the log that an object belongs to, and
// never by its name alone. The broker, the admin API and the RocketMQ listener all use the methods of [Team] for that.
// Read-only users form one team, [Readers], and therefore share their consumers. They cannot read control logs.
//
// A team may ask which regions have a message of a log that it reads or publishes to. If it only publishes, the response
// omits the message's digest and the replicas' last offsets.
//
// # Gateways
//
// A gateway that terminates TLS connects to the broker with its own certificate, and reports the subject of its
// client's certificate in a [Forwarded] statement. A node's gateway signs the subject and the connection's nonce with a
// secret derived from the gossip key. A standalone gateway must not have that key, so its statement is unsigned. Brokers
// trust it only if the gateway's own certificate belongs to a user with ForwardsLogins. Otherwise any client could send
// the same, so it never logs a user in and never lifts a restriction.
//
// An untrusted statement can only restrict: a client without a password or an nkey is refused if its certificate belongs
// to a user without all rights. Every such client is refused if the gateway's own certificate belongs to a user like
// that. To admit unlisted clients, the gateway therefore needs a tls.backend_cert that is unlisted or has all rights.
//
// Certificate logins through other standalone gateways need TLS passthrough. A node's gateway does not pass TLS through,
// because clients would see another host's certificate, and the gateway could neither slow publishers nor wait for
// their acknowledgements.
//
// # Concurrency
//
// All functions are safe for concurrent use. Package configs reads and writes the file.
package users
