package virtual

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// declaration holds the settings of a declared stream that do not change how its log behaves. The stream's info repeats
// them, so that tools such as Terraform find nothing to update.
type declaration struct {
	Description string                  `json:"description,omitempty"`
	Metadata    map[string]string       `json:"metadata,omitempty"`
	AllowDirect bool                    `json:"allow_direct,omitempty"`
	DenyDelete  bool                    `json:"deny_delete,omitempty"`
	DenyPurge   bool                    `json:"deny_purge,omitempty"`
	Discard     server.DiscardPolicy    `json:"discard,omitempty"`
	Compression server.StoreCompression `json:"compression,omitempty"`
	Placement   *server.Placement       `json:"placement,omitempty"`
}

func declarationOf(cfg *server.StreamConfig) declaration {
	metadata := maps.Clone(cfg.Metadata)
	maps.DeleteFunc(metadata, func(key, _ string) bool { return strings.HasPrefix(key, serverMetadata) || key == metaUnavailable })
	return declaration{
		Description: cfg.Description, Metadata: metadata, AllowDirect: cfg.AllowDirect, DenyDelete: cfg.DenyDelete, DenyPurge: cfg.DenyPurge,
		Discard: cfg.Discard, Compression: cfg.Compression, Placement: cfg.Placement,
	}
}

func (d *declaration) applyTo(cfg *server.StreamConfig) {
	cfg.Description = d.Description
	cfg.Metadata = map[string]string{}
	maps.Copy(cfg.Metadata, d.Metadata)
	cfg.AllowDirect = d.AllowDirect
	cfg.DenyDelete = d.DenyDelete
	cfg.DenyPurge = d.DenyPurge
	cfg.Compression = d.Compression
	cfg.Placement = d.Placement
	if cfg.MaxBytes < 0 && cfg.MaxMsgs < 0 { // the log may have been given a limit since
		cfg.Discard = d.Discard
	}
}

// declareStream serves a create or an update. It succeeds if the log behaves as requested, and does not change the log.
func (s *streamAPI) declareStream(ctx context.Context, r *apiRequest) (any, error) {
	var want server.StreamConfigRequest
	if err := jsapi.Decode(r.Body, &want); err != nil {
		return nil, err
	}
	if found := r.Stream.differences(&want.StreamConfig, s.maxPayload); len(found) > 0 {
		return nil, refused("%s is a geomq log and differs from the request: %s; change the request, or, for subjects and limits, the log in the nodes' configuration",
			r.Stream.Name, strings.Join(found, "; "))
	}
	declared, _ := json.Marshal(declarationOf(&want.StreamConfig)) // it was decoded from JSON
	if s.mustRecord(r, declared) {
		if !s.peers.mayChangeGroups(r) {
			return s.declareAtLeader(ctx, r, declared)
		}
		if err := s.catalog.Declare(ctx, r.Stream.Name, declared); err != nil {
			return nil, err
		}
	}
	info, err := s.streamInfo(ctx, &r.Stream, false, s.statesOf(""))
	response := server.JSApiStreamCreateResponse{StreamInfo: info}
	response.Type = server.JSApiStreamCreateResponseType
	if r.Verb == "STREAM.UPDATE" {
		response.Type = server.JSApiStreamUpdateResponseType
	}
	return response, err
}

// mustRecord reports whether a declaration replaces the stream's current one. Consumers also declare their stream when
// they start. That succeeds without a record if they may only read the log, or are connected to a slave.
func (s *streamAPI) mustRecord(r *apiRequest, declared []byte) bool {
	isSlave := s.api.Standalone && s.catalog.Leader() == ""
	if isSlave || !r.Caller.Team.PublishesTo(r.Stream.Topics) {
		return false
	}
	return !bytes.Equal(declared, s.catalog.Declaration(r.Stream.Name))
}

// differences lists the requested settings that the log does not have. Unset limits are accepted. So are storage type,
// replicas, placement and compression, which are the operator's choice.
func (s *Stream) differences(want *server.StreamConfig, maxPayload int64) (found []string) {
	have := s.config()
	compare := func(differs bool, name string, wanted, actual any) {
		if differs {
			if actual == int64(-1) || actual == time.Duration(0) {
				actual = "unlimited"
			}
			found = append(found, fmt.Sprintf("%s is %v, not %v", name, actual, wanted))
		}
	}
	for _, subject := range want.Subjects {
		if !s.Topics.Covers(geo.Topic(subject)) {
			found = append(found, fmt.Sprintf("its subjects (%s) do not include %s", s.Topics, subject))
		}
	}
	if want.Retention != have.Retention {
		found = append(found, fmt.Sprintf("retention is %s, not %s, in every log: an acknowledgement never removes a message", have.Retention, want.Retention))
	}
	compare(want.MaxAge > 0 && want.MaxAge != have.MaxAge, "max_age", want.MaxAge, have.MaxAge)
	compare(want.MaxBytes > 0 && want.MaxBytes != have.MaxBytes, "max_bytes", want.MaxBytes, have.MaxBytes)
	compare(want.MaxMsgs > 0 && want.MaxMsgs != have.MaxMsgs, "max_msgs", want.MaxMsgs, have.MaxMsgs)
	compare(want.MaxMsgsPer > 0, "max_msgs_per_subject", want.MaxMsgsPer, have.MaxMsgsPer)
	compare(want.MaxMsgSize > 0 && int64(want.MaxMsgSize) < maxPayload, "max_msg_size", want.MaxMsgSize, maxPayload)
	compare(want.Discard == server.DiscardNew && (have.MaxBytes > 0 || have.MaxMsgs > 0), "discard", want.Discard, have.Discard)
	compare(want.Duplicates > have.Duplicates, "duplicate_window", want.Duplicates, have.Duplicates)
	for _, feature := range []struct {
		name   string
		wanted bool
	}{
		{"mirror", want.Mirror != nil}, {"sources", len(want.Sources) > 0}, {"republish", want.RePublish != nil},
		{"subject_transform", want.SubjectTransform != nil}, {"no_ack", want.NoAck}, {"sealed", want.Sealed}, {"first_seq", want.FirstSeq > 1},
		{"allow_rollup_hdrs", want.AllowRollup}, {"allow_msg_ttl", want.AllowMsgTTL}, {"allow_msg_counter", want.AllowMsgCounter},
		{"allow_atomic", want.AllowAtomicPublish}, {"allow_msg_schedules", want.AllowMsgSchedules}, {"allow_batched", want.AllowBatchPublish},
		{"consumer_limits", want.ConsumerLimits != server.StreamConsumerLimits{}},
	} {
		if feature.wanted {
			found = append(found, "it does not support "+feature.name)
		}
	}
	return found
}
