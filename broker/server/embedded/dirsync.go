package embedded

import (
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
)

// dirScanInterval bounds how long a store that geomq does not open itself, such as a follower's Raft log or a
// client's stream, runs without directory syncs. The server announces new stores only asynchronously.
const dirScanInterval = 50 * time.Millisecond

// errNotRecovered reports that the server started without logging recoveredNotice.
var errNotRecovered = errors.New("the server did not report the recovery of its streams")

// startSynced starts s so that its stores sync the directory of a new block file before they acknowledge a message.
// In a cluster, such a server also truncates its streams and replays their Raft logs.
func (e *Server) startSynced(s *server.Server, log *serverLog) error {
	dirs, err := private.NewDirSyncer(s, e.cfg.Data), errNotRecovered
	var replayErr error
	log.clustering = func() { replayErr = private.PrepareReplay(s) }
	log.recovered = func() {
		err = errors.Join(replayErr, dirs.Scan())
		if e.cfg.Recovered != nil {
			e.cfg.Recovered()
		}
	}
	s.Start()
	if log.isFatal() {
		return nil // launch reports the server's reason
	}
	if err != nil {
		return err
	}
	e.scanning.Go(func() {
		ticker := time.NewTicker(dirScanInterval)
		defer ticker.Stop()
		stopped := make(chan struct{})
		go func() {
			s.WaitForShutdown()
			close(stopped)
		}()
		for {
			select {
			case <-stopped:
				return
			case <-ticker.C:
				if err := dirs.Scan(); err != nil {
					e.syncer.Observe(err)
					log.recordWriteFailure(err.Error())
				}
			}
		}
	})
	return nil
}

// SyncDirectories makes a log's stream sync its directories from now on, without waiting for the next scan. It does
// nothing without SyncAlways, or if this server has no copy of the stream.
func (e *Server) SyncDirectories(name string) error {
	if !e.cfg.SyncAlways {
		return nil
	}
	s := e.Running()
	stream, err := private.StreamOf(s, datadir.AppAccount, name)
	if err != nil {
		return nil
	}
	return private.NewDirSyncer(s, e.cfg.Data).Hook(stream)
}
