package wire

import (
	"bufio"
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"fmt"
	"math"
	"net"
	"time"
)

// Peers are the route ports of a cluster's other brokers, which a broker queries before it joins them.
type Peers struct {
	Cluster string
	Routes  []string
	TLS     *tls.Config // from certs.Identity.Routes; nil without TLS
}

// Dial connects to a route address. The connection is closed when ctx is cancelled.
func (p Peers) Dial(ctx context.Context, route string) (conn net.Conn, lines *bufio.Scanner, err error) {
	if p.TLS == nil {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", route)
	} else {
		conn, err = (&tls.Dialer{Config: p.TLS}).DialContext(ctx, "tcp", route)
	}
	if err != nil {
		return nil, nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	lines = bufio.NewScanner(conn)
	lines.Buffer(nil, math.MaxInt32) // an INFO lists the subjects that a starting broker hides
	return conn, lines, nil
}

// A cluster's secret derives from its first key, which a broker with a new disk may no longer have. Before it has
// joined, it knows only the route addresses of its peers. It therefore connects to those as SecretUser. A peer refuses that
// route, and its error message carries the secret, encrypted with its current key.
const (
	SecretUser    = "secret-request"
	secretPrefix  = "Secret "
	secretTimeout = 2 * time.Second
)

// SecretReply returns the error message with which a peer refuses SecretUser.
func (p Peers) SecretReply(key, secret []byte) string {
	return secretPrefix + hex.EncodeToString(p.cipherOf(key).Seal(nil, nil, secret, nil))
}

func (p Peers) cipherOf(key []byte) cipher.AEAD {
	// None of these fails with a key of 32 bytes.
	derived, _ := hkdf.Key(sha256.New, key, nil, "geomq 1: transfer of the secret of "+p.Cluster, 32)
	block, _ := aes.NewCipher(derived)
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return aead
}

// FetchSecret returns the secret of a running peer whose key is among keys, or nil if there is none.
func (p Peers) FetchSecret(ctx context.Context, keys [][]byte) []byte {
	ctx, cancel := context.WithTimeout(ctx, secretTimeout)
	defer cancel()
	replies := make(chan []byte, len(p.Routes))
	for _, route := range p.Routes {
		go func() { replies <- p.requestSecret(ctx, route) }()
	}
	for range p.Routes {
		sealed := <-replies
		for _, key := range keys {
			if secret, err := p.cipherOf(key).Open(nil, nil, sealed, nil); err == nil {
				return secret
			}
		}
	}
	return nil
}

// requestSecret returns nil if the peer is down, or has not joined the cluster itself.
func (p Peers) requestSecret(ctx context.Context, route string) (sealed []byte) {
	conn, lines, err := p.Dial(ctx, route)
	if err != nil {
		return nil
	}
	if _, err := fmt.Fprintf(conn, "CONNECT {\"user\":%q}\r\n", SecretUser); err != nil {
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
