package private

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// TestServerFunctionSignatures checks the declarations of the functions that geomq links by name, which the compiler
// cannot verify. A mismatch would corrupt data. If it fails, update functions.go and then knownServers.
func TestServerFunctionSignatures(t *testing.T) {
	if err := CheckVersion(server.VERSION); err != nil {
		t.Error(err)
	}
	source, err := exec.Command("go", "list", "-f", "{{.Dir}}", reflect.TypeFor[server.Server]().PkgPath()).Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range []struct{ file, name, declared string }{
		{"stream.go", "processJetStreamMsg", "func(subject, reply string, hdr, msg []byte, lseq uint64, ts int64, mt *msgTrace, sourced bool, needIsolation bool) error"},
		{"jetstream_cluster.go", "encodeStreamMsgAllowCompress", "func(subject, reply string, hdr, msg []byte, lseq uint64, ts int64, sourced bool) []byte"},
		{"filestore.go", "storeRawMsg", "func(subj string, hdr, msg []byte, seq uint64, ts, ttl int64, discardNewCheck bool) (err error)"},
		{"filestore.go", "msgForSeqLocked", "func(seq uint64, sm *StoreMsg, needFSLock bool) (*StoreMsg, error)"},
		{"stream.go", "signalConsumers", "func(subj string, seq uint64)"},
		{"jetstream_cluster.go", "encodeDeleteRange", "func(dr *DeleteRange) []byte"},
		{"stream.go", "checkMsgId", "func(id string) *ddentry"},
		{"stream.go", "storeMsgIdLocked", "func(dde *ddentry)"},
		{"server.go", "getOpts", "func() *Options"},
		{"server.go", "setOpts", "func(opts *Options)"},
		{"accounts.go", "removeServiceImport", "func(dstAccName, subject string)"},
		{"stream.go", "newJSPubMsg", "func(dsubj, subj, reply string, hdr, msg []byte, o *consumer, seq uint64) *jsPubMsg"},
		{"stream.go", "send", "func(msg *jsPubMsg)"},
		{"accounts.go", "subscribeInternal", "func(subject string, cb msgHandler) (*subscription, error)"},
		{"accounts.go", "unsubscribeInternal", "func(sub *subscription)"},
		{"client.go", "msgParts", "func(data []byte) (hdr []byte, msg []byte)"},
		{"client.go", "processMsgResults", "func(acc *Account, r *SublistResult, msg, deliver, subject, reply []byte, flags int) (bool, [][]byte)"},
		{"route.go", "updateRouteSubscriptionMap", "func(acc *Account, sub *subscription, delta int32)"},
		{"leafnode.go", "updateLeafNodes", "func(sub *subscription, delta int32)"},
		{"client.go", "unsubscribe", "func(acc *Account, sub *subscription, force, remove bool)"},
		{"stream.go", "getFastBatch", "func(reply string, hdr []byte) (*FastBatch, bool)"},
		{"stream.go", "processJetStreamFastBatchMsg", "func(batch *FastBatch, subject, reply string, hdr, msg []byte, mt *msgTrace) (retErr error)"},
		{"stream.go", "processJetStreamAtomicBatchMsg", "func(batchId, subject, reply string, hdr, msg []byte, mt *msgTrace) (retErr error)"},
		{"client.go", "sliceHeader", "func(key string, hdr []byte) []byte"},
		{"client.go", "removeHeaderIfPresent", "func(hdr []byte, key string) []byte"},
		{"filestore.go", "fileStoreMsgSizeRaw", "func(slen, hlen, mlen int) uint64"},
		{"filestore.go", "forceWriteFullState", "func() error"},
		{"filestore.go", "initMsgBlock", "func(index uint32) *msgBlock"},
		{"filestore.go", "(*fileStore).rebuildStateLocked", "func(ld *LostStreamData)"},
		{"filestore.go", "flushPendingMsgsLocked", "func() (*LostStreamData, error)"},
		{"filestore.go", "atomicOverwriteFile", "func(buf []byte, allowCompress bool) error"},
		{"filestore.go", "(*msgBlock).rebuildStateLocked", "func() (*LostStreamData, []uint64, error)"},
		{"filestore.go", "selectMsgBlock", "func(seq uint64) *msgBlock"},
		{"filestore.go", "tryForceExpireCache", "func()"},
		{"events.go", "getHash", "func(name string) string"},
		{"client.go", "sendErr", "func(err string)"},
		{"consumer.go", "setConsumerConfigDefaults", "func(config *ConsumerConfig, streamCfg *StreamConfig, lim *JSLimitOpts, accLim *JetStreamAccountLimits, pedantic bool) *ApiError"},
		{"consumer.go", "checkConsumerCfg", "func(config *ConsumerConfig, srvLim *JSLimitOpts, cfg *StreamConfig, _ *Account, accLim *JetStreamAccountLimits, isRecovering bool) *ApiError"},
		{"consumer.go", "onRedeliverQueue", "func(seq uint64) bool"},
		{"consumer.go", "addToRedeliverQueue", "func(seqs ...uint64)"},
		{"consumer.go", "resetPtmr", "func(delay time.Duration)"},
		{"consumer.go", "updateDelivered", "func(dseq, sseq, dc uint64, ts int64)"},
		{"consumer.go", "updateAcks", "func(dseq, sseq uint64, reply string)"},
		{"consumer.go", "streamNumPending", "func() (uint64, error)"},
		{"consumer.go", "processAck", "func(subject, reply string, hdr int, rmsg []byte)"},
		{"consumer.go", "checkNewConsumerConfig", "func(cfg, ncfg *ConsumerConfig) error"},
	} {
		parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join(strings.TrimSpace(string(source)), f.file), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		found := ""
		for _, d := range parsed.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && (fn.Name.Name == f.name || fn.Recv != nil && "("+types.ExprString(fn.Recv.List[0].Type)+")."+fn.Name.Name == f.name) {
				found = types.ExprString(fn.Type)
			}
		}
		if strings.ReplaceAll(found, "\n", "") != f.declared {
			t.Errorf("%s is declared as\n%s, not as\n%s", f.name, found, f.declared)
		}
	}
}
