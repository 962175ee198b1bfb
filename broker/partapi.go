package broker

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/partapi"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// serveParts starts to serve the queries of other brokers, and the direct gets of the parts that have not been opened yet.
func (b *Broker) serveParts() error {
	for _, id := range b.storedParts() {
		if err := b.directGets.Add(id); err != nil {
			return err
		}
	}
	if !b.cfg.clustered() {
		return nil
	}
	return b.reader.Serve(b.cfg.Name)
}

// takeOverDirectGets stops JetStream from answering the direct gets of parts that an earlier release has created. Until then a
// request may have two responses. It blocks until it has succeeded, or ctx is cancelled.
func (b *Broker) takeOverDirectGets(ctx context.Context) {
	backoff := sys.Backoff{Min: 100 * time.Millisecond, Max: 5 * time.Second}
	parts := b.storedParts()
	for {
		var failures error
		parts = slices.DeleteFunc(parts, func(id geo.CommitLog) bool {
			done, err := b.disableDirectGets(ctx, id)
			failures = errors.Join(failures, err)
			return done
		})
		done, err := b.disableMirrorGets(ctx)
		sys.Task{Name: "take over the direct gets of logs from JetStream"}.Report(ctx, errors.Join(failures, err))
		if (done && len(parts) == 0) || !sys.Sleep(ctx, backoff.Next()) {
			return
		}
	}
}

// disableDirectGets reports whether they are disabled in a part's stream. Only its leader updates it, because that broker also
// changes its metadata.
func (b *Broker) disableDirectGets(ctx context.Context, id geo.CommitLog) (done bool, err error) {
	info, err := b.api.Current(ctx, id.Stream())
	switch {
	case err != nil:
		return jsapi.HasCode(err, jsapi.CodeStreamNotFound), jsapi.IgnoreNoStream(err)
	case !info.Config.AllowDirect:
		return true, nil
	case !b.parts.Leads(id):
		return false, nil
	}
	log := &CommitLog{broker: b, id: id}
	err = log.stream().Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		info.Config.AllowDirect = false
		return info.Config, nil
	})
	return err == nil, err
}

// disableMirrorGets reports whether no client's mirror answers the direct gets of a part. A mirror inherits that setting from
// its source whenever it is updated, so the next call checks the result.
func (b *Broker) disableMirrorGets(ctx context.Context) (done bool, err error) {
	infos, done, err := b.own.InfosOf(ctx, datadir.AppAccount)
	for _, info := range infos {
		cfg := info.Config
		if !cfg.MirrorDirect || cfg.Mirror == nil || cfg.Mirror.External != nil {
			continue
		}
		if _, notAPart := geo.ParseCommitLog(cfg.Mirror.Name); notAPart != nil {
			continue
		}
		done = false
		cfg.MirrorDirect = false
		err = errors.Join(err, b.api.UpdateStream(ctx, cfg))
	}
	return done, err
}

// storedParts returns the parts in the data directory.
func (b *Broker) storedParts() (parts []geo.CommitLog) {
	if b.store != nil {
		return b.store.Parts()
	}
	dirs, _ := os.ReadDir(datadir.Streams(b.cfg.Data)) // a new broker has none
	for _, dir := range dirs {
		if id, err := geo.ParseLogOrView(dir.Name()); err == nil {
			parts = append(parts, id)
		}
	}
	return parts
}

// directGetSubjects returns the subjects of the direct gets for the parts in the data directory.
func (b *Broker) directGetSubjects() (subjects []string) {
	for _, id := range b.storedParts() {
		if partapi.HasDirectGets(id) {
			subjects = append(subjects, partapi.Subjects(id.Stream())...)
		}
	}
	return subjects
}

// partClients implements partapi.Clients.
type partClients struct{ b *Broker }

func (p partClients) CheckInbox(subject string) error { return p.b.virtual.CheckInbox(subject) }

func (p partClients) Send(inbox string, header, body []byte) {
	if sender, err := p.b.Sender(nil); err == nil {
		sender.Send(inbox, "", "", header, body)
	}
}

// partAnnotations implements partapi.Annotations.
type partAnnotations struct{ b *Broker }

func (p partAnnotations) Consumers(id geo.CommitLog) int { return p.b.consumers.Count(id.Stream()) }

func (p partAnnotations) Metadata(id geo.CommitLog) map[string]string {
	return p.b.infos.Metadata(id.Stream())
}
