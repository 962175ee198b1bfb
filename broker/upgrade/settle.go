package upgrade

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/blockfile"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade/filestore"
	"geomq/internal/sys"
)

// A replicated stream acknowledges an entry once it is in the Raft log, and writes its own files later. A broker is settled if those
// files have everything that it has acknowledged, as after a clean shutdown. Unless all brokers are, they run JetStream once more,
// without clients, so that it applies the Raft logs.
//
// The server would truncate a corrupt file, so that is left out if any broker has found damage. The replicated origins are then
// unclean, as they are if JetStream does not recover in time: they fetch what other regions have, and begin a new epoch. The
// journals end in a damaged record, which the node reports as a possible loss, and the commit keeps the Raft logs.

const (
	// settledFile has the raftState in which the broker was settled. A start for the conversion ends its clean shutdown.
	settledFile = "settled"
	// settleTimeout is how long JetStream may take to recover, and settleRate the bytes that it must read in each further second.
	settleTimeout = 2 * time.Minute
	settleRate    = 20 << 20
)

// raftState returns a digest of the sizes and times of the Raft logs' files, which changes whenever JetStream runs.
func raftState(data string) []byte {
	digest := sha256.New()
	walkFiles(datadir.Group(data, ""), func(path string, info fs.FileInfo) {
		fmt.Fprintln(digest, filepath.Base(path), info.Size(), info.ModTime().UnixNano())
	})
	return fmt.Appendf(nil, "%x\n", digest.Sum(nil))
}

func markSettled(data string) error {
	return sys.ReplaceFileDurably(marker(data, settledFile), raftState(data))
}

func isSettled(data string) bool {
	recorded, _ := os.ReadFile(marker(data, settledFile)) // otherwise it is not
	return slices.Equal(recorded, raftState(data))
}

// join takes the first step of a round, and settles the brokers if that is necessary and safe. It reports whether all are settled.
func (c *conversion) join(ctx context.Context, r *round) (allSettled bool, _ error) {
	own := record{Step: joined, Unsettled: c.cfg.Brokers > 1 && !isSettled(c.cfg.Data)}
	for _, stream := range c.own.copies {
		own.Damaged = own.Damaged || stream.isDamaged()
		own.Bytes += stream.Bytes
	}
	if err := c.rounds.finish(ctx, r, own); err != nil {
		return false, err
	}
	all := r.summary(joined)
	if !all.Unsettled {
		return true, nil
	}
	if all.Damaged {
		c.cfg.Log.Error("the earlier release was not shut down cleanly, but its Raft logs cannot be applied, because that would truncate a broker's " +
			"damaged files; the newest entries of all replicated logs and journals may be lost unless another region has them")
		return false, nil
	}
	timeout := settleTimeout + time.Duration(all.Bytes/settleRate)*time.Second
	if err := c.settle(ctx, r, timeout); err != nil {
		return false, err
	}
	return !r.summary(settled).Unsettled, nil
}

// summary combines the records of all brokers for a step.
func (r *round) summary(s step) (all record) {
	for _, one := range r.finished[s] {
		all.Unsettled = all.Unsettled || one.Unsettled
		all.Damaged = all.Damaged || one.Damaged
		all.Bytes = max(all.Bytes, one.Bytes)
	}
	return all
}

// settle runs JetStream until all brokers have seen it recover or have given up, and then takes a new inventory.
func (c *conversion) settle(ctx context.Context, r *round, timeout time.Duration) error {
	c.cfg.Log.Info("the earlier release was not shut down cleanly, so its Raft logs are applied first")
	if err := c.prepareForJetStream(); err != nil {
		return err
	}
	recovered := c.recoverJetStream(ctx, timeout)
	if recovered != nil && ctx.Err() == nil {
		c.cfg.Log.Error("the streams of the earlier release have not recovered, so their newest entries may be lost", "error", recovered)
		if _, err := c.host.Restart(ctx, false); err != nil {
			return err
		}
	}
	finished := c.rounds.finish(ctx, r, record{Step: settled, Unsettled: recovered != nil})
	if _, err := c.host.Restart(ctx, false); err != nil {
		return err
	}
	own, err := takeInventory(ctx, c.cfg)
	if err != nil {
		return err
	}
	c.own = own
	if finished != nil || r.summary(settled).Unsettled {
		return finished
	}
	var failed error
	walkFiles(datadir.Streams(c.cfg.Data), func(path string, _ fs.FileInfo) { failed = errors.Join(failed, sys.Fsync(path)) })
	if failed != nil {
		return failed
	}
	return markSettled(c.cfg.Data)
}

func (c *conversion) recoverJetStream(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	api, err := c.host.Restart(ctx, true)
	if err != nil {
		return err
	}
	for _, own := range c.own.copies {
		if own.Config.Replicas <= 1 {
			continue
		}
		err := jsapi.Retry(ctx, func() error { return checkRecovered(ctx, api, own) })
		if err := jsapi.IgnoreNoStream(err); err != nil {
			return fmt.Errorf("%s: %w", own.Name, err)
		}
	}
	return nil
}

// checkRecovered returns a temporary error until a stream and its consumers have leaders, which have applied their Raft logs.
func checkRecovered(ctx context.Context, api *jsapi.Client, stream *streamCopy) error {
	info, err := api.StreamInfo(ctx, stream.Name)
	if err != nil {
		return err
	}
	isBehind := func(peer *server.PeerInfo) bool { return !peer.Current }
	if info.Cluster == nil || info.Cluster.Leader == "" || slices.ContainsFunc(info.Cluster.Replicas, isBehind) {
		return fmt.Errorf("%w: a copy is behind", jsapi.ErrNotYet)
	}
	for _, consumer := range stream.Consumers {
		var response server.JSApiConsumerInfoResponse
		err := api.Read(ctx, "CONSUMER.INFO."+stream.Name+"."+consumer.Config.Name, nil, &response)
		if err != nil && !jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
			return err
		}
	}
	return nil
}

// prepareForJetStream must precede its start, because the broker may be killed while it runs. Its retention removes files, which must
// not count as lost. It would not load a consumer whose state is corrupt, which the inventory has reported.
func (c *conversion) prepareForJetStream() error {
	for _, own := range c.own.copies {
		dir := datadir.Stream(c.cfg.Data, own.Name)
		if err := filestore.ForgetFloor(dir); err != nil {
			return err
		}
		for _, consumer := range own.Consumers {
			if err := blockfile.ResetCorrupt(dir, consumer.Config.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
