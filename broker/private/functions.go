package private

import (
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// storeMsg has a stream store a message behind last, with the time at.
//
//go:linkname storeMsg github.com/nats-io/nats-server/v2/server.(*stream).processJetStreamMsg
func storeMsg(stream unsafe.Pointer, subject, reply string, header, body []byte, last uint64, at int64, trace unsafe.Pointer, sourced, alone bool) error

// encodeMsg is what a stream's leader proposes to the other brokers that have copies.
//
//go:linkname encodeMsg github.com/nats-io/nats-server/v2/server.encodeStreamMsgAllowCompress
func encodeMsg(subject, reply string, header, body []byte, last uint64, at int64, sourced bool) []byte

// storeRaw has a store take a message as number seq. It needs the store's lock.
//
//go:linkname storeRaw github.com/nats-io/nats-server/v2/server.(*fileStore).storeRawMsg
func storeRaw(store unsafe.Pointer, subject string, header, body []byte, seq uint64, at, ttl int64, discardNew bool) error

// loadMsg has a store load a message by its number. Without lock it needs the store's, to read.
//
//go:linkname loadMsg github.com/nats-io/nats-server/v2/server.(*fileStore).msgForSeqLocked
func loadMsg(store unsafe.Pointer, number uint64, m *server.StoreMsg, lock bool) (*server.StoreMsg, error)

// signalConsumers tells a stream's consumers of a message.
//
//go:linkname signalConsumers github.com/nats-io/nats-server/v2/server.(*stream).signalConsumers
func signalConsumers(stream unsafe.Pointer, subject string, seq uint64)

// encodeGap is what a stream's leader proposes to the other brokers for offsets that are left out.
//
//go:linkname encodeGap github.com/nats-io/nats-server/v2/server.encodeDeleteRange
func encodeGap(*server.DeleteRange) []byte

// findID is what a stream remembers of an id, or nil. It needs the lock of these.
//
//go:linkname findID github.com/nats-io/nats-server/v2/server.(*stream).checkMsgId
func findID(stream unsafe.Pointer, id string) *ID

// addID has a stream remember an id. It needs the lock of these.
//
//go:linkname addID github.com/nats-io/nats-server/v2/server.(*stream).storeMsgIdLocked
func addID(stream unsafe.Pointer, id *ID)

// removeServiceImport takes an import back that an account has from another one.
//
//go:linkname removeServiceImport github.com/nats-io/nats-server/v2/server.(*Account).removeServiceImport
func removeServiceImport(account *server.Account, other, subject string)

// newPost is a message that leaves a stream. Without a consumer nobody is told if it isn't delivered.
//
//go:linkname newPost github.com/nats-io/nats-server/v2/server.newJSPubMsg
func newPost(inbox, subject, reply string, header, body []byte, consumer unsafe.Pointer, seq uint64) unsafe.Pointer

// sendPost has a message leave.
//
//go:linkname sendPost github.com/nats-io/nats-server/v2/server.(*jsOutQ).send
func sendPost(queue, message unsafe.Pointer)

// sendErr writes an error to a client. It takes the client's lock.
//
//go:linkname sendErr github.com/nats-io/nats-server/v2/server.(*client).sendErr
func sendErr(client unsafe.Pointer, text string)

// subscribeInternal adds a subscription that calls handler, whose first two arguments are the subscription and the publisher.
//
//go:linkname subscribeInternal github.com/nats-io/nats-server/v2/server.(*Account).subscribeInternal
func subscribeInternal(account *server.Account, subject string, handler func(_, _ unsafe.Pointer, _ *server.Account, _, _ string, _ []byte)) (unsafe.Pointer, error)

//go:linkname unsubscribeInternal github.com/nats-io/nats-server/v2/server.(*Account).unsubscribeInternal
func unsubscribeInternal(account *server.Account, subscription unsafe.Pointer)

// msgParts splits the message that a client is publishing.
//
//go:linkname msgParts github.com/nats-io/nats-server/v2/server.(*client).msgParts
func msgParts(client unsafe.Pointer, data []byte) (header, body []byte)
