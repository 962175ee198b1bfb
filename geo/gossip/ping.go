package gossip

import (
	"bufio"
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// Errors of Ping.
var (
	// ErrOtherKey means that the member at the address uses another key. All nodes of all regions need the same one.
	ErrOtherKey = errors.New("gossip there is encrypted with another key, or not at all")
	// ErrSilent means that there was no response. Check firewalls and addresses.
	ErrSilent = errors.New("no answer")
)

const (
	// pingTries is the number of UDP attempts, since packets may be lost.
	pingTries = 3
	// maxReplySize exceeds any valid reply to a ping.
	maxReplySize = 64 << 10

	// memberlist's message types.
	pingType, ackType, encryptedType = 0, 2, 10
)

// Ping checks the member at host:port over "tcp" or "udp", without joining. If member is empty, any member answers;
// otherwise only the one named region/name/boot. The error wraps ErrOtherKey, ErrSilent or a network error.
func Ping(ctx context.Context, network, address, member string, key []byte) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })()
	if network == "udp" {
		err = pingPacket(ctx, conn, pingMessage(member), key)
	} else {
		err = pingStream(conn, pingMessage(member), key)
	}
	if errors.Is(err, context.DeadlineExceeded) || isTimeout(err) || errors.Is(err, io.EOF) {
		return ErrSilent
	}
	return err
}

func isTimeout(err error) bool {
	var timed net.Error
	return errors.As(err, &timed) && timed.Timeout()
}

// pingMessage returns a memberlist ping: {"SeqNo": 1, "Node": member} in MessagePack.
func pingMessage(member string) []byte {
	message := append([]byte{pingType, 0x82, 0xa5}, "SeqNo\x01\xa4Node\xda"...)
	message = binary.BigEndian.AppendUint16(message, uint16(len(member)))
	return append(message, member...)
}

func pingPacket(ctx context.Context, conn net.Conn, message, key []byte) error {
	packet, err := encrypt(message, []byte(label), key)
	if err != nil {
		return err
	}
	if packet, err = memberlist.AddLabelHeaderToPacket(packet, label); err != nil {
		return err
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(pingTries * time.Second)
	}
	pause := time.Until(deadline) / pingTries
	reply := make([]byte, maxReplySize)
	for range pingTries {
		if _, err = conn.Write(packet); err != nil {
			return err
		}
		conn.SetReadDeadline(time.Now().Add(pause))
		var n int
		if n, err = conn.Read(reply); err == nil {
			return checkReply(reply[:n], key)
		}
		if !isTimeout(err) || ctx.Err() != nil {
			break
		}
	}
	return err
}

// checkReply accepts any packet that has the right label and key.
func checkReply(packet, key []byte) error {
	body, from, err := memberlist.RemoveLabelHeaderFromPacket(packet)
	if err != nil || from != label {
		return fmt.Errorf("%w from a geomq node: another service listens there", ErrSilent)
	}
	_, err = decrypt(body, []byte(label), key)
	return err
}

func pingStream(conn net.Conn, message, key []byte) error {
	if err := memberlist.AddLabelHeaderToStream(conn, label); err != nil {
		return err
	}
	if err := writeStream(conn, message, key); err != nil {
		return err
	}
	reply, err := readStream(bufio.NewReader(conn), key)
	if err == nil && reply[0] != ackType {
		err = ErrOtherKey // a plaintext error message
	}
	return err
}

// writeStream writes a message in memberlist's stream format.
func writeStream(w io.Writer, message, key []byte) error {
	if key != nil {
		head := binary.BigEndian.AppendUint32([]byte{encryptedType}, uint32(encryptedLength(len(message))))
		body, err := encrypt(message, append(bytes.Clone(head), label...), key)
		if err != nil {
			return err
		}
		message = append(head, body...)
	}
	_, err := w.Write(message)
	return err
}

// readStream reads a non-empty message. A plaintext message has no length prefix, so it returns what has arrived.
func readStream(r *bufio.Reader, key []byte) ([]byte, error) {
	first, err := r.Peek(1)
	if err != nil {
		return nil, err
	}
	if first[0] != encryptedType {
		if key != nil {
			return nil, ErrOtherKey
		}
		return r.Peek(r.Buffered())
	}
	if key == nil {
		return nil, ErrOtherKey
	}
	head := make([]byte, 5)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length > maxReplySize {
		return nil, fmt.Errorf("%w from a geomq node: another service listens there", ErrSilent)
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	return decrypt(body, append(head, label...), key)
}

// Encrypted gossip consists of a version, a nonce and an AES-GCM ciphertext, with the framing as associated data.
const (
	encryptionVersion = 1
	nonceLength       = 12
	tagLength         = 16
)

func encryptedLength(message int) int { return 1 + nonceLength + message + tagLength }

// encrypt encrypts message, or returns it unchanged if key is nil.
func encrypt(message, aad, key []byte) ([]byte, error) {
	if key == nil {
		return message, nil
	}
	gcm, err := aead(key)
	if err != nil {
		return nil, err
	}
	out := make([]byte, 1+nonceLength, encryptedLength(len(message)))
	out[0] = encryptionVersion
	if _, err := rand.Read(out[1:]); err != nil {
		return nil, err
	}
	return gcm.Seal(out, out[1:], message, aad), nil
}

// decrypt reverses encrypt. It fails with ErrOtherKey.
func decrypt(body, aad, key []byte) ([]byte, error) {
	if key == nil {
		return body, nil
	}
	gcm, err := aead(key)
	if err != nil {
		return nil, err
	}
	if len(body) <= encryptedLength(0) || body[0] != encryptionVersion {
		return nil, ErrOtherKey
	}
	message, err := gcm.Open(nil, body[1:1+nonceLength], body[1+nonceLength:], aad)
	if err != nil {
		return nil, ErrOtherKey
	}
	return message, nil
}

func aead(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}
