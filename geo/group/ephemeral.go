package group

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// EphemeralPrefix begins the names that EphemeralName returns.
const EphemeralPrefix = "ephemeral-"

// EphemeralName returns the name of the group behind a consumer that has no durable name. All regions derive the same
// name. It is a hash, because a consumer's name may be longer than a group's, may contain other characters, and is unique
// only within its stream.
func EphemeralName(stream, consumer string) string {
	sum := sha256.Sum256([]byte(stream + "." + consumer))
	return EphemeralPrefix + hex.EncodeToString(sum[:10])
}

// Ephemeral reports whether an application created the group for a consumer without a durable name. That follows from
// the names, which every stored copy of a definition has.
func (d *Definition) Ephemeral() bool {
	if d.Client == nil || !strings.HasPrefix(d.Name, EphemeralPrefix) {
		return false
	}
	return d.Name != d.Client.Consumer && d.Name != d.Client.Consumer+"-"+d.Client.Stream
}

// DeliveryLimit returns how often a message is delivered at most, or 0 without a limit.
func (d *Definition) DeliveryLimit() int { return max(d.MaxDeliver, d.DropAfter) }
