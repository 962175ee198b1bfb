package embedded

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/hex"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/broker/access"
	"geomq/internal/broker/private"
)

// Routes are authenticated with the cluster's first key, which a broker with a new disk may no longer have. Before it has
// joined, it knows only the route addresses of its peers. It therefore connects to those as secretUser. A peer refuses that
// route, and its error message carries the secret, encrypted with its current key.
const (
	secretUser   = "secret-request"
	secretPrefix = "Secret "
)

// routeAuthenticator admits the routes of a cluster's brokers, and answers requests for their secret.
type routeAuthenticator struct{ cfg Config }

// Check implements server.Authentication.
func (a *routeAuthenticator) Check(c server.ClientAuthentication) bool {
	opts := c.GetOpts()
	if opts.Username == secretUser {
		if key := a.cfg.SharingKey(); key != nil {
			private.SendError(c, secretPrefix+hex.EncodeToString(a.cfg.cipherOf(key).Seal(nil, nil, a.cfg.Shared, nil)))
		}
		return false
	}
	password := access.Password(a.cfg.Shared, access.Route)
	return opts.Username == access.Route && subtle.ConstantTimeCompare([]byte(opts.Password), []byte(password)) == 1
}

func (c Config) cipherOf(key []byte) cipher.AEAD {
	// None of these fails, because Derive returns 32 bytes in hexadecimal.
	derived, _ := hex.DecodeString(access.Derive(key, "transfer of the secret of "+c.Cluster))
	block, _ := aes.NewCipher(derived)
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// FetchSecret returns Config.Shared of a running peer whose key is among keys, or nil if there is none. It uses only Cluster,
// Routes and Identity.
func (c Config) FetchSecret(ctx context.Context, keys [][]byte) []byte {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	replies := make(chan []byte, len(c.Routes))
	for _, route := range c.Routes {
		go func() { replies <- c.requestSecret(ctx, route) }()
	}
	for range c.Routes {
		sealed := <-replies
		for _, key := range keys {
			if secret, err := c.cipherOf(key).Open(nil, nil, sealed, nil); err == nil {
				return secret
			}
		}
	}
	return nil
}

// requestSecret returns nil if the peer is down, has not joined the cluster itself, or runs an earlier release.
func (c Config) requestSecret(ctx context.Context, route string) (sealed []byte) {
	conn, lines, err := c.dialRoute(ctx, route)
	if err != nil {
		return nil
	}
	if _, err := fmt.Fprintf(conn, "CONNECT {\"user\":%q}\r\n", secretUser); err != nil {
		return nil
	}
	for lines.Scan() {
		if text, ok := bytes.CutPrefix(lines.Bytes(), []byte("-ERR '"+secretPrefix)); ok {
			sealed, _ = hex.AppendDecode(nil, bytes.TrimSuffix(text, []byte("'"))) // otherwise it cannot be decrypted
			break
		}
	}
	return sealed
}

// isSecretRequest reports whether a line of the server's log is about the refused route of secretUser.
func isSecretRequest(args []any) bool {
	return len(args) == 2 && args[0] == server.ErrAuthentication && args[1] == `User "`+secretUser+`"`
}
