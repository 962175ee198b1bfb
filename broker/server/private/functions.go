package private

import (
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// storeMsg stores a message after sequence last, with the timestamp at. Unless isolate is set, the caller must hold the
// stream's isolateMu.
//
//go:linkname storeMsg github.com/nats-io/nats-server/v2/server.(*stream).processJetStreamMsg
func storeMsg(stream unsafe.Pointer, subject, reply string, header, body []byte, last uint64, at int64, trace unsafe.Pointer, sourced, isolate bool) error

// encodeMsg encodes a message as a Raft proposal.
//
//go:linkname encodeMsg github.com/nats-io/nats-server/v2/server.encodeStreamMsgAllowCompress
func encodeMsg(subject, reply string, header, body []byte, last uint64, at int64, sourced bool) []byte

// storeRaw stores a message at sequence seq. The caller must hold the store's lock.
//
//go:linkname storeRaw github.com/nats-io/nats-server/v2/server.(*fileStore).storeRawMsg
func storeRaw(store unsafe.Pointer, subject string, header, body []byte, seq uint64, at, ttl int64, discardNew bool) error

// loadMsg loads a message by sequence. Unless lock is set, the caller must hold the store's read lock.
//
//go:linkname loadMsg github.com/nats-io/nats-server/v2/server.(*fileStore).msgForSeqLocked
func loadMsg(store unsafe.Pointer, number uint64, m *server.StoreMsg, lock bool) (*server.StoreMsg, error)

// signalConsumers notifies a stream's consumers of a new message.
//
//go:linkname signalConsumers github.com/nats-io/nats-server/v2/server.(*stream).signalConsumers
func signalConsumers(stream unsafe.Pointer, subject string, seq uint64)

// encodeGap encodes skipped offsets as a Raft proposal.
//
//go:linkname encodeGap github.com/nats-io/nats-server/v2/server.encodeDeleteRange
func encodeGap(*server.DeleteRange) []byte

// findID returns a stream's deduplication record for id, or nil. The caller must hold the stream's ddMu.
//
//go:linkname findID github.com/nats-io/nats-server/v2/server.(*stream).checkMsgId
func findID(stream unsafe.Pointer, id string) *ID

// addID adds a deduplication record. The caller must hold the stream's ddMu.
//
//go:linkname addID github.com/nats-io/nats-server/v2/server.(*stream).storeMsgIdLocked
func addID(stream unsafe.Pointer, id *ID)

// removeServiceImport removes an account's import from another account.
//
//go:linkname removeServiceImport github.com/nats-io/nats-server/v2/server.(*Account).removeServiceImport
func removeServiceImport(account *server.Account, other, subject string)

// newOutbound creates an outbound message. Without a consumer, a failed delivery is not reported.
//
//go:linkname newOutbound github.com/nats-io/nats-server/v2/server.newJSPubMsg
func newOutbound(inbox, subject, reply string, header, body []byte, consumer unsafe.Pointer, seq uint64) unsafe.Pointer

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

//go:linkname unsubscribeInternal github.com/nats-io/nats-server/v2/server.(*Account).unsubscribeInternal
func unsubscribeInternal(account *server.Account, subscription unsafe.Pointer)

// updateRouteInterest counts a subscription in or out, and informs the other servers when the first begins or the last ends.
//
//go:linkname updateRouteInterest github.com/nats-io/nats-server/v2/server.(*Server).updateRouteSubscriptionMap
func updateRouteInterest(s *server.Server, account *server.Account, subscription unsafe.Pointer, delta int32)

//go:linkname updateLeafInterest github.com/nats-io/nats-server/v2/server.(*Account).updateLeafNodes
func updateLeafInterest(account *server.Account, subscription unsafe.Pointer, delta int32)

// unsubscribeLocally does not inform other servers.
//
//go:linkname unsubscribeLocally github.com/nats-io/nats-server/v2/server.(*client).unsubscribe
func unsubscribeLocally(client unsafe.Pointer, account *server.Account, subscription unsafe.Pointer, force, remove bool)

// routeMessage passes the message that a client is publishing to the subscriptions in match.
//
//go:linkname routeMessage github.com/nats-io/nats-server/v2/server.(*client).processMsgResults
func routeMessage(client unsafe.Pointer, account *server.Account, match *server.SublistResult, message, deliver, subject, reply []byte, flags int) (delivered bool, queues [][]byte)

// msgParts splits the message that a client is publishing.
//
//go:linkname msgParts github.com/nats-io/nats-server/v2/server.(*client).msgParts
func msgParts(client unsafe.Pointer, data []byte) (header, body []byte)

// fastBatchOf parses the reply subject of a message in a fast-ingest batch. It returns nil for any other message.
//
//go:linkname fastBatchOf github.com/nats-io/nats-server/v2/server.getFastBatch
func fastBatchOf(reply string, header []byte) (batch *server.FastBatch, invalid bool)

//go:linkname storeFastBatchMsg github.com/nats-io/nats-server/v2/server.(*stream).processJetStreamFastBatchMsg
func storeFastBatchMsg(stream unsafe.Pointer, batch *server.FastBatch, subject, reply string, header, body []byte, trace unsafe.Pointer) error

//go:linkname storeAtomicBatchMsg github.com/nats-io/nats-server/v2/server.(*stream).processJetStreamAtomicBatchMsg
func storeAtomicBatchMsg(stream unsafe.Pointer, id, subject, reply string, header, body []byte, trace unsafe.Pointer) error

// headerValue returns the value of a header as the server reads it, or nil.
//
//go:linkname headerValue github.com/nats-io/nats-server/v2/server.sliceHeader
func headerValue(name string, header []byte) []byte

// removeHeader modifies header.
//
//go:linkname removeHeader github.com/nats-io/nats-server/v2/server.removeHeaderIfPresent
func removeHeader(header []byte, name string) []byte

// RaftID returns the ID of the named server in Raft groups.
//
//go:linkname RaftID github.com/nats-io/nats-server/v2/server.getHash
func RaftID(name string) string

// writeIndex writes a store's index, unless it is current.
//
//go:linkname writeIndex github.com/nats-io/nats-server/v2/server.(*fileStore).forceWriteFullState
func writeIndex(store unsafe.Pointer) error

// newBlock returns a block that is not part of the store yet. The caller must hold the store's lock.
//
//go:linkname newBlock github.com/nats-io/nats-server/v2/server.(*fileStore).initMsgBlock
func newBlock(store unsafe.Pointer, number uint32) unsafe.Pointer

// sumBlocks recomputes a store's state from its blocks. The caller must hold the store's lock, and no block's.
//
//go:linkname sumBlocks github.com/nats-io/nats-server/v2/server.(*fileStore).rebuildStateLocked
func sumBlocks(store unsafe.Pointer, lost *server.LostStreamData)

// stopWrites makes a store reject all further writes with err. The caller must hold the store's lock, as for the next function.
//
//go:linkname stopWrites github.com/nats-io/nats-server/v2/server.(*fileStore).setWriteErr
func stopWrites(store unsafe.Pointer, err error)

// resetPolicy restores a store's own sync policy, which depends on whether it has a Raft log.
//
//go:linkname resetPolicy github.com/nats-io/nats-server/v2/server.(*fileStore).resetDurabilitySettingsLocked
func resetPolicy(store unsafe.Pointer)

// flushBlock writes a block's buffered records. The caller must hold the block's lock, as for the next function.
//
//go:linkname flushBlock github.com/nats-io/nats-server/v2/server.(*msgBlock).flushPendingMsgsLocked
func flushBlock(block unsafe.Pointer) (*server.LostStreamData, error)

//go:linkname syncBlock github.com/nats-io/nats-server/v2/server.(*msgBlock).syncFile
func syncBlock(block unsafe.Pointer) error

// overwriteBlock syncs data to a temporary file, and renames that to the block's.
//
//go:linkname overwriteBlock github.com/nats-io/nats-server/v2/server.(*msgBlock).atomicOverwriteFile
func overwriteBlock(block unsafe.Pointer, data []byte, mayCompress bool) error

// reloadBlock drops a block's cache and recomputes its state from its file.
//
//go:linkname reloadBlock github.com/nats-io/nats-server/v2/server.(*msgBlock).rebuildStateLocked
func reloadBlock(block unsafe.Pointer) (_ *server.LostStreamData, tombstones []uint64, _ error)

// selectBlock returns the block that holds seq, or nil. The caller must hold the store's read lock.
//
//go:linkname selectBlock github.com/nats-io/nats-server/v2/server.(*fileStore).selectMsgBlock
func selectBlock(store unsafe.Pointer, seq uint64) unsafe.Pointer

// expireCache drops a block's cache, unless the block was written recently. It takes the block's lock.
//
//go:linkname expireCache github.com/nats-io/nats-server/v2/server.(*msgBlock).tryForceExpireCache
func expireCache(block unsafe.Pointer)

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

// awaitsRedelivery reports whether a message is queued for redelivery. The caller must hold the consumer's lock, as for the
// next function.
//
//go:linkname awaitsRedelivery github.com/nats-io/nats-server/v2/server.(*consumer).onRedeliverQueue
func awaitsRedelivery(consumer unsafe.Pointer, seq uint64) bool

// recordDelivery stores a delivery, or proposes it in a cluster. at is the start of its ack wait.
//
//go:linkname recordDelivery github.com/nats-io/nats-server/v2/server.(*consumer).updateDelivered
func recordDelivery(consumer unsafe.Pointer, consumerSeq, seq, count uint64, at int64)
