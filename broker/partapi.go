package broker

import (
	"context"
	"errors"
	"os"
	"time"

	"geomq/broker/consume/partapi"
	"geomq/broker/server/datadir"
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

// stopMirrorGets keeps clients' mirrors from answering the direct gets of parts. A mirror inherits that setting from its source,
// where earlier releases enabled it. It blocks until all mirrors are updated, or ctx is cancelled.
func (b *Broker) stopMirrorGets(ctx context.Context) {
	backoff := sys.Backoff{Min: 100 * time.Millisecond, Max: time.Minute}
	for {
		infos, done, err := b.own.InfosOf(ctx, datadir.AppAccount)
		for _, info := range infos {
			cfg := info.Config
			if !cfg.MirrorDirect || cfg.Mirror == nil || cfg.Mirror.External != nil {
				continue
			}
			if _, err := geo.ParseCommitLog(cfg.Mirror.Name); err != nil {
				continue
			}
			done = false // the update has no effect until the part has been opened
			cfg.MirrorDirect = false
			err = errors.Join(err, b.api.UpdateStream(ctx, cfg))
		}
		sys.Task{Name: "stop mirrors from answering the direct gets of logs"}.Report(ctx, err)
		if done || !sys.Sleep(ctx, backoff.Next()) {
			return
		}
	}
}

// storedParts returns the parts in the data directory.
func (b *Broker) storedParts() (parts []geo.CommitLog) {
	dirs, _ := os.ReadDir(datadir.Streams(b.cfg.Data)) // a new broker has none
	for _, dir := range dirs {
		if id, err := geo.ParseCommitLog(dir.Name()); err == nil {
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
