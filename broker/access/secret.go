package access

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
)

// SystemAccount is where all accounts' requests to JetStream come together.
const SystemAccount = "SYS"

// LinkAccount carries what travels between regions.
const LinkAccount = "LINK"

// Users of the embedded server.
const (
	Agent  = "geomq"  // ourselves, in account APP with full rights
	Client = "client" // everybody without credentials, in account APP
	Link   = "link"   // sinks of other regions, in account LinkAccount
	System = "sys"    // the system account
	Route  = "route"  // the cluster's servers among each other
)

// Password is what a user of a deployment with that secret connects with.
func Password(secret []byte, user string) string { return Derive(secret, "password of "+user) }

// Token makes the subjects at which a stream of ours is written
// unknowable: JetStream publishes on a client's behalf without asking for its
// permissions (to a request's reply subject, to a consumer's deliver subject),
// so a subject that can be guessed can be written.
func Token(secret []byte, stream string) string {
	return Derive(secret, "ingest of "+stream)[:32]
}

// Derive is what a secret gives for a purpose, as 64 hexadecimal digits.
func Derive(secret []byte, purpose string) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("geomq 1: " + purpose))
	return hex.EncodeToString(mac.Sum(nil))
}
