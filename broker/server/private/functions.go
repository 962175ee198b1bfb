package private

import (
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// removeServiceImport removes an account's import from another account.
//
//go:linkname removeServiceImport github.com/nats-io/nats-server/v2/server.(*Account).removeServiceImport
func removeServiceImport(account *server.Account, other, subject string)

// newOutbound creates an outbound message. Without a consumer, a failed delivery is not reported.
//
//go:linkname newOutbound github.com/nats-io/nats-server/v2/server.newJSPubMsg
func newOutbound(inbox, subject, reply string, header, body []byte, consumer unsafe.Pointer, seq uint64) unsafe.Pointer

// startSending creates a stream's outbound queue, and starts the goroutine that delivers its messages.
//
//go:linkname startSending github.com/nats-io/nats-server/v2/server.(*stream).setupSendCapabilities
func startSending(stream unsafe.Pointer)

// sendOutbound enqueues an outbound message.
//
//go:linkname sendOutbound github.com/nats-io/nats-server/v2/server.(*jsOutQ).send
func sendOutbound(queue, message unsafe.Pointer)

// sendErr writes an error to a client. It takes the client's lock.
//
//go:linkname sendErr github.com/nats-io/nats-server/v2/server.(*client).sendErr
func sendErr(client unsafe.Pointer, text string)

// SendAsServer publishes a []byte in an account, or in the system account if that is nil. max_payload does not apply to it.
//
//go:linkname SendAsServer github.com/nats-io/nats-server/v2/server.(*Server).sendInternalAccountMsg
func SendAsServer(s *server.Server, account *server.Account, subject string, body any) error

// subscribeInternal adds a subscription that calls handler, whose first two arguments are the subscription and the publisher.
//
//go:linkname subscribeInternal github.com/nats-io/nats-server/v2/server.(*Account).subscribeInternal
func subscribeInternal(account *server.Account, subject string, handler func(_, _ unsafe.Pointer, _ *server.Account, _, _ string, _ []byte)) (unsafe.Pointer, error)

// subscribeAs adds a subscription to a client. If local is set, other servers do not learn of it.
//
//go:linkname subscribeAs github.com/nats-io/nats-server/v2/server.(*client).processSub
func subscribeAs(client unsafe.Pointer, subject, queue, id []byte, handler func(_, _ unsafe.Pointer, _ *server.Account, _, _ string, _ []byte), local bool) (unsafe.Pointer, error)

//go:linkname unsubscribeInternal github.com/nats-io/nats-server/v2/server.(*Account).unsubscribeInternal
func unsubscribeInternal(account *server.Account, subscription unsafe.Pointer)

// routeMessage passes the message that a client is publishing to the subscriptions in match.
//
//go:linkname routeMessage github.com/nats-io/nats-server/v2/server.(*client).processMsgResults
func routeMessage(client unsafe.Pointer, account *server.Account, match *server.SublistResult, message, deliver, subject, reply []byte, flags int) (delivered bool, queues [][]byte)

// msgParts splits the message that a client is publishing.
//
//go:linkname msgParts github.com/nats-io/nats-server/v2/server.(*client).msgParts
func msgParts(client unsafe.Pointer, data []byte) (header, body []byte)

// traceOf returns the trace of the message that a client is publishing, or nil, and whether the message is only traced.
//
//go:linkname traceOf github.com/nats-io/nats-server/v2/server.(*client).isMsgTraceEnabled
func traceOf(client unsafe.Pointer) (trace unsafe.Pointer, only bool)

// traceDelivery adds a delivery to a trace.
//
//go:linkname traceDelivery github.com/nats-io/nats-server/v2/server.(*msgTrace).addEgressEvent
func traceDelivery(trace, client, subscription unsafe.Pointer, failure string)

// headerValue returns the value of a header as the server reads it, or nil.
//
//go:linkname headerValue github.com/nats-io/nats-server/v2/server.sliceHeader
func headerValue(name string, header []byte) []byte

// removeHeader modifies header.
//
//go:linkname removeHeader github.com/nats-io/nats-server/v2/server.removeHeaderIfPresent
func removeHeader(header []byte, name string) []byte

//go:linkname setConsumerDefaults github.com/nats-io/nats-server/v2/server.setConsumerConfigDefaults
func setConsumerDefaults(cfg *server.ConsumerConfig, stream *server.StreamConfig, _ *server.JSLimitOpts, _ *server.JetStreamAccountLimits, pedantic bool) *server.ApiError

// checkConsumer validates a consumer's configuration. It does not use the account.
//
//go:linkname checkConsumer github.com/nats-io/nats-server/v2/server.checkConsumerCfg
func checkConsumer(cfg *server.ConsumerConfig, _ *server.JSLimitOpts, stream *server.StreamConfig, _ *server.Account, _ *server.JetStreamAccountLimits, recovering bool) *server.ApiError

// checkConsumerUpdate uses the account only to look for subscribers of a deliver subject that changes.
//
//go:linkname checkConsumerUpdate github.com/nats-io/nats-server/v2/server.(*Account).checkNewConsumerConfig
func checkConsumerUpdate(account *server.Account, old, next *server.ConsumerConfig) error

// flushBlock writes the records that a block has only in memory. The functions for blocks require the locks of the store and the block.
//
//go:linkname flushBlock github.com/nats-io/nats-server/v2/server.(*msgBlock).flushPendingMsgsLocked
func flushBlock(block unsafe.Pointer) (*server.LostStreamData, error)

// loadBlockSize sets the field rbytes of a block to the size of its file, unless it is known.
//
//go:linkname loadBlockSize github.com/nats-io/nats-server/v2/server.(*msgBlock).ensureRawBytesLoaded
func loadBlockSize(block unsafe.Pointer) error

// compactBlock replaces the file of a block with one that has no removed messages.
//
//go:linkname compactBlock github.com/nats-io/nats-server/v2/server.(*msgBlock).compactWithFloor
func compactBlock(block unsafe.Pointer, floor uint64, deleted unsafe.Pointer) error
