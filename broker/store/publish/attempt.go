package publish

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/geo/entry"
)

// attempt checks and stores the messages of one request.
type attempt struct {
	part     *part
	tail     *shard.Tail
	now      time.Time
	diskFull bool
	checked  bool   // the part's Checker applies
	refusal  []byte // of the part's Confirmer

	// The current message.
	entry    entry.Entry
	id       []byte
	plain    bool       // its only header of NATS, if any, is its ID
	stream   string     // the part's name in its reply
	original geo.Offset // set with errDuplicate

	buf []byte // for a header that is changed
}

// errDuplicate ends the checks of a message whose original is acknowledged instead.
var errDuplicate = new(server.ApiError)

// A check returns why a message must not be stored, or nil.
type check func(*attempt) *server.ApiError

// A message can fail several checks. These are the orders in which a standalone nats-server applies them.
var (
	singleChecks = []check{
		checkPolicy, checkSize, checkAtomic, checkHeaderSize, checkCounter, checkStream, checkValidTTL, checkLastOfSubject,
		checkLastOffset, checkSchedule, checkSource, checkDuplicate, checkLastID, checkRollup, checkDisk, checkTTL,
	}
	// A cluster recognises the retry of a stored message before it checks conditions, which that message has made false.
	clusterChecks = slices.Insert(slices.Clone(singleChecks), 1, checkDuplicate)
	fastChecks    = []check{
		checkPolicy, checkHeaderSize, checkCounter, checkStream, checkAnyTTL, checkDuplicate, checkSource, checkLastOffset,
		checkLastOfSubject, checkSchedule, checkRollup, checkLastIDInBatch,
	}
)

func (a *attempt) begin(p *part, tail *shard.Tail, now time.Time) {
	a.part = p
	a.tail = tail
	a.now = now
	a.refusal = nil
}

// setMessage makes a message the current one, with the header that will be stored.
func (a *attempt) setMessage(subject, header, body []byte) {
	a.stream = a.part.stream
	a.entry = entry.Entry{Subject: subject, Body: body}
	a.id = nil
	a.plain = true
	if len(header) == 0 {
		return
	}
	a.setHeader(withoutStatus(header))
	if !a.plain {
		a.remove(server.ClientInfoHdr) // the server adds it to a message from a team's account
	}
	if !a.plain {
		a.setHeader(withoutTracing(a.entry.Header))
	}
}

func (a *attempt) setHeader(header []byte) {
	a.entry.Header = header
	a.id = entry.Value(header, entry.MessageID) // as the shard reads it
	directives := bytes.Count(header, []byte("\nNats-"))
	a.plain = directives == 0 || (directives == 1 && bytes.Contains(header, []byte("\n"+entry.MessageID+":")))
}

func (a *attempt) remove(name string) { a.setHeader(withoutField(&a.buf, a.entry.Header, name)) }

// value returns the value of a header of NATS other than the ID.
func (a *attempt) value(name string) []byte {
	if a.plain {
		return nil
	}
	return headerValue(a.entry.Header, name)
}

func (a *attempt) has(name string) bool { return len(a.value(name)) > 0 }

// store appends the current message unless a check fails. With errDuplicate, it returns the original's offset.
func (a *attempt) store(checks []check) (geo.Offset, *server.ApiError) {
	a.original = 0
	for _, check := range checks {
		if err := check(a); err != nil {
			return a.original, err
		}
	}
	a.entry.Offset = a.tail.Next()
	a.entry.Time = a.part.entryTime(a.now)
	a.entry.Kept = a.entry.Time
	a.tail.Append(&a.entry)
	return a.entry.Offset, nil
}

func checkPolicy(a *attempt) *server.ApiError {
	verdict := Verdict{Refusal: a.refusal}
	if verdict.Refusal == nil && a.checked && !a.plain && bytes.Contains(a.entry.Header, []byte("Nats-Expected-")) {
		verdict = a.part.Checker.CheckPublish(a.part.ID, string(a.entry.Subject), func(name string) string { return string(a.value(name)) })
	}
	if verdict.Refusal != nil {
		stream, err := parseError(verdict.Refusal)
		if err == nil {
			panic(fmt.Sprintf("publish: the refusal %q is not an error", verdict.Refusal))
		}
		a.stream = stream
		return err
	}
	if verdict.Alias != "" {
		a.stream = verdict.Alias
		a.remove(server.JSExpectedStream)
	}
	return nil
}

func checkSize(a *attempt) *server.ApiError {
	if len(a.entry.Header)+len(a.entry.Body) > a.part.MaxMessageSize {
		return server.NewJSStreamMessageExceedsMaximumError()
	}
	return nil
}

func checkHeaderSize(a *attempt) *server.ApiError {
	if len(a.entry.Header) > math.MaxUint16 {
		return server.NewJSStreamHeaderExceedsMaximumError()
	}
	return nil
}

func checkDisk(a *attempt) *server.ApiError {
	if a.diskFull {
		return server.NewJSInsufficientResourcesError()
	}
	return nil
}

func checkDuplicate(a *attempt) *server.ApiError {
	if len(a.id) == 0 {
		return nil
	}
	offset, found := a.tail.FindID(a.id, a.now.UnixNano())
	if !found {
		return nil
	}
	a.original = offset
	return errDuplicate
}

func checkStream(a *attempt) *server.ApiError {
	if name := a.value(server.JSExpectedStream); len(name) > 0 && string(name) != a.part.stream {
		return server.NewJSStreamNotMatchError()
	}
	return nil
}

func checkLastOffset(a *attempt) *server.ApiError {
	if expected := a.value(server.JSExpectedLastSeq); len(expected) > 0 {
		return compareOffset(expected, a.tail.Next()-1)
	}
	return nil
}

func checkLastOfSubject(a *attempt) *server.ApiError {
	expected := a.value(server.JSExpectedLastSubjSeq)
	filter := a.value(server.JSExpectedLastSubjSeqSubj)
	var last geo.Offset
	var err error
	switch {
	case len(expected) == 0 && len(filter) == 0:
		return nil
	case len(expected) == 0:
		return server.NewJSStreamExpectedLastSeqPerSubjectInvalidError()
	case len(filter) == 0:
		last, err = a.tail.LastOf(a.entry.Subject)
	case !server.IsValidLiteralSubject(string(filter)) && server.IsValidSubject(string(filter)):
		last, err = a.tail.LastMatching(geo.Topic(filter))
	default:
		last, err = a.tail.LastOf(filter)
	}
	if err != nil {
		return server.NewJSStreamStoreFailedError(fmt.Errorf("cannot check %s: %w", server.JSExpectedLastSubjSeq, err))
	}
	return compareOffset(expected, last)
}

func compareOffset(expected []byte, last geo.Offset) *server.ApiError {
	if n, err := strconv.ParseUint(string(expected), 10, 64); err != nil || geo.Offset(n) != last {
		return server.NewJSStreamWrongLastSequenceError(uint64(last))
	}
	return nil
}

func checkLastID(a *attempt) *server.ApiError {
	if expected := a.value(server.JSExpectedLastMsgId); len(expected) > 0 && string(expected) != a.tail.LastID() {
		return server.NewJSStreamWrongLastMsgIDError(a.tail.LastID())
	}
	return nil
}

func checkLastIDInBatch(a *attempt) *server.ApiError {
	if checkLastID(a) != nil {
		return server.NewJSStreamStoreFailedError(fmt.Errorf("last msgid mismatch: %q vs %q", a.value(server.JSExpectedLastMsgId), a.tail.LastID()))
	}
	return nil
}

func checkRollup(a *attempt) *server.ApiError {
	if !a.has(server.JSMsgRollup) {
		return nil
	}
	if a.tail.Config().History == 0 {
		return server.NewJSStreamRollupFailedError(errors.New("rollup not permitted"))
	}
	switch kind := strings.ToLower(string(a.value(server.JSMsgRollup))); kind {
	case server.JSMsgRollupSubject: // compaction applies it
		return nil
	case server.JSMsgRollupAll: // the mirrors of other regions would keep the keys
		return server.NewJSStreamRollupFailedError(errors.New("a replicated bucket cannot roll up all keys; purge each key, or delete the bucket"))
	default:
		return server.NewJSStreamRollupFailedError(fmt.Errorf("rollup value invalid: %q", kind))
	}
}

// The checks below refuse features of JetStream that no log has.

func checkAtomic(a *attempt) *server.ApiError {
	if a.has(server.JSBatchId) {
		return server.NewJSAtomicPublishDisabledError()
	}
	return nil
}

func checkSource(a *attempt) *server.ApiError {
	if a.has(server.JSStreamSource) {
		return server.NewJSMessageSourceHdrNotAllowedError()
	}
	return nil
}

func checkCounter(a *attempt) *server.ApiError {
	if !a.has(server.JSMessageIncr) {
		return nil
	}
	if _, valid := new(big.Int).SetString(string(a.value(server.JSMessageIncr)), 10); !valid {
		return server.NewJSMessageIncrInvalidError()
	}
	return server.NewJSMessageIncrDisabledError()
}

func checkSchedule(a *attempt) *server.ApiError {
	if a.has(server.JSSchedulePattern) {
		return server.NewJSMessageSchedulesDisabledError()
	}
	next := a.value(server.JSScheduleNext)
	scheduler := a.value(server.JSScheduler)
	switch {
	case len(next) == 0 && len(scheduler) == 0:
		return nil
	case string(next) == server.JSScheduleNextPurge && !bytes.Equal(scheduler, a.entry.Subject) && server.IsValidPublishSubject(string(scheduler)):
		return server.NewJSMessageSchedulesDisabledError()
	}
	return server.NewJSMessageSchedulesSchedulerInvalidError()
}

func checkTTL(a *attempt) *server.ApiError {
	if !a.has(server.JSMessageTTL) {
		return nil
	}
	text := string(a.value(server.JSMessageTTL))
	duration, durationErr := time.ParseDuration(text)
	seconds, secondsErr := strconv.ParseUint(text, 10, 63)
	switch {
	case strings.EqualFold(text, "never") || duration >= time.Second || (secondsErr == nil && seconds > 0):
		return server.NewJSMessageTTLDisabledError()
	case durationErr == nil || secondsErr != nil:
		return server.NewJSMessageTTLInvalidError()
	}
	return nil // several zeros mean no TTL
}

func checkValidTTL(a *attempt) *server.ApiError {
	if err := checkTTL(a); err != nil && err.ErrCode == uint16(server.JSMessageTTLDisabledErr) {
		return err
	}
	return nil
}

func checkAnyTTL(a *attempt) *server.ApiError {
	if checkTTL(a) != nil {
		return server.NewJSMessageTTLDisabledError()
	}
	return nil
}
