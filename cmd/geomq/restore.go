package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
	"geomq/internal/tool/restoring"
)

// maxSkip limits --skip. With 0.5.0, a consumer can stall for minutes on such a gap; see geo.GrowthBound.
const maxSkip uint64 = 100_000_000_000

type restoreFlags struct {
	id, region  string
	files, data []string
	rejoin      bool
	skip        uint64
}

func newRestore(a *app) *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore ADDRESS [DIR]",
		Short: "Restore a region from a backup, as an isolated copy or as a replacement",
		Long: `restore creates a node's data directory from a backup: the newest one, or the
one given by --backup. No node may be using the directory, or have used it
before. Messages keep their offsets and timestamps, and consumers and groups
their positions. With -c, each log skips the offsets that it may have used since
the backup: a million per second, from ten million up to one billion. --skip
raises that.

At the end, the result is compared with the backup and every difference is
listed. If a client's own stream could not be restored, the exit code is 1,
but the region can be started.

With DIR, restore creates an isolated copy on this machine, with its own
configuration. The copy gets a new gossip key, so it cannot connect to the
original deployment. Its logs have no max_age. Regions that are restored into
the same DIR connect to each other, and take over the work of the other regions.

With -c, restore fills the data directory of the given node configuration. If
that has the gossip key of the original deployment, the node rejoins it on
startup, which you confirm with --rejoin. It then fetches newer messages from
the other regions. If the region has several nodes, give -c for each. Their
directories are all created on this machine; copy them to their own machines
afterwards.` + addressHelp,
		Example: `  geomq restore /backups/us-east /srv/copy
  geomq server -c /srv/copy/us-east/geomq.yaml

  geomq restore s3://backups/geomq -c /etc/geomq/geomq.yaml --rejoin`,
		Args: arguments("ADDRESS", "[DIR]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.restore(cmd.Context(), f, args)
		},
	}
	cmd.Flags().StringArrayVarP(&f.files, "config", "c", nil, "restore into the data directory of the node configuration `FILE`; once for each node of the region")
	cmd.Flags().StringArrayVar(&f.data, "data", nil, "with -c: restore into `DIR` instead of the file's data directory; once for each -c")
	cmd.Flags().Uint64Var(&f.skip, "skip", 0, "with -c: skip at least `N` offsets in each log, if one may have received more messages since the backup than the default allows for")
	cmd.Flags().BoolVar(&f.rejoin, "rejoin", false, "with -c: confirm that the node should rejoin the original deployment")
	cmd.Flags().StringVar(&f.id, "backup", "", "name of the `BACKUP` to restore (default: the newest)")
	cmd.Flags().StringVar(&f.region, "region", "", "restore the newest backup of `REGION`")
	return cmd
}

func (f restoreFlags) validate(hasDir bool) error {
	if (len(f.files) > 0) == hasDir {
		return usagef("specify either DIR, for an isolated copy, or -c FILE, for that node's data directory")
	}
	if f.rejoin && len(f.files) == 0 {
		return usagef("a copy in DIR never joins the deployment: for --rejoin give the node's configuration with -c FILE")
	}
	if f.skip > maxSkip || (f.skip > 0 && len(f.files) == 0) {
		return usagef("--skip needs -c, and is at most %s", term.Count(maxSkip))
	}
	if len(f.data) > 0 && len(f.data) != len(f.files) {
		return usagef("give --data once for each -c, in the same order")
	}
	return nil
}

// loadNodes loads the configurations given with -c, and applies --data to them.
func (f restoreFlags) loadNodes() ([]*configs.Config, error) {
	var nodes []*configs.Config
	for i, file := range f.files {
		cfg, err := configs.Load(file)
		if err != nil {
			return nil, describeConfig(file, err)
		}
		if len(f.data) > 0 {
			if cfg.Data, err = filepath.Abs(f.data[i]); err != nil {
				return nil, err
			}
		}
		nodes = append(nodes, cfg)
	}
	return nodes, nil
}

// restore restores the backup at args[0], into the directory args[1] or into the nodes given with -c.
func (a *app) restore(ctx context.Context, f restoreFlags, args []string) error {
	if err := f.validate(len(args) > 1); err != nil {
		return err
	}
	nodes, err := f.loadNodes()
	if err != nil {
		return err
	}
	if f.region == "" && len(nodes) > 0 {
		f.region = string(nodes[0].Region)
	}
	from, index, err := backup.Find(ctx, args[0], geo.Region(f.region), f.id)
	if err != nil {
		return err
	}
	defer store.Discard(from)
	started := time.Now()
	bar := newBackupBar(a, "restoring")
	r := restoring.Config{Store: from, Index: index, Rejoin: f.rejoin, Skip: f.skip, OnProgress: bar.show}
	var differences []restoring.Difference
	if len(nodes) > 0 {
		differences, err = restoring.Into(ctx, r, nodes...)
	} else {
		nodes, f.files = make([]*configs.Config, 1), []string{restoring.ConfigFile(args[1], string(index.Region.Region))}
		nodes[0], differences, err = restoring.Standalone(ctx, args[1], r)
	}
	bar.clear()
	if err != nil {
		return explainRestore(err)
	}
	if f.region == "" && f.id == "" {
		a.noticeOtherRegions(ctx, from, index.Region.Region, "restored")
	}
	if len(args) < 2 {
		age := time.Since(index.Began)
		a.notice("the backup is %s old, so each log skips about %s offsets, unless another region knows a later end. If a log may have received more messages than that, restore again with --skip",
			term.Duration(age), term.Count(max(f.skip, uint64(geo.GrowthBound(age)))))
	}
	return errors.Join(a.printLines(restoredLines(index, differences, nodes, f.files, f.data, time.Since(started))), incomplete(differences))
}

func explainRestore(err error) error {
	if errors.Is(err, restoring.ErrSameDeployment) {
		return fmt.Errorf("the node's configuration: %w. The node would rejoin that deployment. If you want that, and the region's old nodes are permanently gone, add --rejoin. For an isolated copy, give DIR instead of -c. Nothing was done", err)
	}
	return fmt.Errorf("%w; nothing was restored", err)
}

// incomplete returns an error if the backup lacks messages, or a client's stream was not restored as the backup has it.
func incomplete(differences []restoring.Difference) error {
	var streams []string
	for _, d := range differences {
		if d.Unexpected && !slices.Contains(streams, d.Stream) {
			streams = append(streams, d.Stream)
		}
	}
	if len(streams) == 0 {
		return nil
	}
	return fmt.Errorf("the restore is incomplete: see the differences of %s above. All logs were restored, and the region can be started; "+
		"to try again, remove its data directory", strings.Join(streams, ", "))
}

func restoredLines(x *backup.Index, differences []restoring.Difference, nodes []*configs.Config, files, data []string, took time.Duration) []string {
	messages, bytes := x.Totals()
	lines := []string{fmt.Sprintf("restored %s, as it was at %s: %s, %s in %s", nodes[0].Region, formatTime(x.Began), plural(int(messages), "message"), term.Bytes(bytes), term.Duration(took))}
	lines = append(lines, "compared with the backup: "+plural(len(differences), "difference"))
	for _, d := range differences {
		lines = append(lines, "  "+term.Clean(d.String()))
	}
	for i, cfg := range nodes {
		shown, err := filepath.Abs(files[i])
		if err != nil {
			shown = files[i]
		}
		if len(data) > 0 {
			shown += " --data " + cfg.Data
		}
		lines = append(lines, "start it: geomq server -c "+shown)
		if cfg.Advertise.Admin != "" {
			scheme := "http://"
			if cfg.TLS.On() {
				scheme = "https://"
			}
			lines = append(lines, "check it: geomq status --admin "+scheme+cfg.Advertise.Admin)
		}
	}
	return append(lines, fmt.Sprintf("retention removes no message there until: geomq log release --region %s", nodes[0].Region))
}
