package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
)

// SystemAccount receives the JetStream requests of all accounts.
const SystemAccount = "SYS"

// LinkAccount carries inter-region traffic.
const LinkAccount = "LINK"

// Users of the embedded server.
const (
	Agent  = "geomq"  // geomq itself, in account APP with full permissions
	Client = "client" // all clients without credentials, in account APP
	Link   = "link"   // sinks of other regions, in account LinkAccount
	System = "sys"    // the system account
)

// Route is the user of the routes between the servers of a cluster. Its name changes with each release that cannot share a cluster
// with its predecessor, so that the two never connect. OutdatedRoute is that of 0.5.0 and earlier.
const (
	Route         = "route-2"
	OutdatedRoute = "route"
)

// Password derives a user's password from the deployment's secret.
func Password(secret []byte, user string) string { return Derive(secret, "password of "+user) }

// LocalPassword derives the password with which the broker's own process acts as a listed user.
func LocalPassword(secret []byte, user string) string {
	return Derive(secret, "local password of "+user)
}

// Token returns the secret part of the subjects at which a log's queues are written. JetStream publishes to reply
// and deliver subjects without checking the client's permissions, so any subject that can be guessed can be written.
func Token(secret []byte, stream string) string {
	return Derive(secret, "ingest of "+stream)[:32]
}

// Derive derives a key for purpose from secret, as 64 hexadecimal digits.
func Derive(secret []byte, purpose string) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("geomq 1: " + purpose))
	return hex.EncodeToString(mac.Sum(nil))
}
