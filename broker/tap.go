package broker

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// installTap attaches to a server's copy of a log, if it has one. It checks the expectations of producers, reports their
// latency, and passes their acknowledgements to the log's Confirmer. It fails only if those could escape the Confirmer.
func (b *Broker) installTap(s *server.Server, id geo.CommitLog) error {
	if id.Log.Internal() || s == nil {
		return nil
	}
	var tap storage.Tap
	err := storage.InstallTap(s, datadir.AppAccount, id.Stream(), func() storage.Tap {
		tap = b.newTap(id)
		return tap
	})
	if err != nil && tap.Confirmer != nil && tap.Confirmer.Enabled() {
		return fmt.Errorf("hold back the acknowledgements of %s: %w", id, err)
	}
	if err != nil {
		b.cfg.Log.Warn("could not observe the publishes of this log; their latency is not measured, and Nats-Expected headers apply to this stream only", "log", id.String(), "error", err)
	}
	return nil
}

func (b *Broker) newTap(id geo.CommitLog) storage.Tap {
	tap := storage.Tap{OwnInbox: jsapi.InboxPrefix, Clustered: b.cfg.clustered()}
	tap.Check = func(subject string, header func(string) string) storage.Verdict {
		if !b.hasVirtual.Load() { // a starting broker of a cluster can already lead a log
			return storage.Verdict{}
		}
		return b.virtual.CheckPublish(id, streams.PublishedSubject(subject), header)
	}
	if b.cfg.PublishLatency != nil {
		tap.Latency = b.cfg.PublishLatency(id)
	}
	if b.cfg.Confirmer != nil {
		tap.Confirmer = b.cfg.Confirmer(id)
	}
	return tap
}

// installTapAtLeader is called before a server of a cluster accepts publishes as the leader of a stream. The server may have
// recreated its copy since the last Lookup, or this broker may be starting.
func (b *Broker) installTapAtLeader(s *server.Server, account, stream string) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil || account != datadir.AppAccount || id.Log.Internal() {
		b.protectStream(s, account, stream)
		return
	}
	if string(id.Origin) != b.cfg.Cluster {
		return
	}
	if err := b.installTap(s, id); err != nil {
		b.cfg.Log.Error("this broker may acknowledge messages before other regions have them; restart it", "log", id.String(), "error", err)
	}
}

// protectStream keeps a conditional publish from stopping a stream that is not an application's log, such as a bucket or a client's own.
func (b *Broker) protectStream(s *server.Server, account, stream string) {
	err := storage.InstallTap(s, account, stream, func() storage.Tap { return storage.Tap{Clustered: true} })
	if err != nil {
		b.cfg.Log.Error("a publish with a wrong Nats-Expected-Last-Msg-Id would stop this stream; restart this broker",
			"stream", stream, "error", err)
	}
}
