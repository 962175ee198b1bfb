package broker

import (
	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
)

// protectStream keeps a conditional publish from stopping a stream that is not an application's log, such as a bucket or a client's own.
func (b *Broker) protectStream(s *server.Server, account, stream string) {
	err := storage.InstallTap(s, account, stream, func() storage.Tap { return storage.Tap{Clustered: true} })
	if err != nil {
		b.cfg.Log.Error("a publish with a wrong Nats-Expected-Last-Msg-Id would stop this stream; restart this broker",
			"stream", stream, "error", err)
	}
}
