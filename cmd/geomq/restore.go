package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"geomq/backup"
	"geomq/backup/restoring"
	"geomq/backup/store"
	"geomq/cmd/geomq/internal/table"
	"geomq/configs"
	"geomq/geo"
)

func newRestore(a *app) *cobra.Command {
	var id, region string
	var files []string
	var rejoin bool
	cmd := &cobra.Command{
		Use:   "restore ADDRESS [FOLDER]",
		Short: "Make a region of a backup: a copy beside production, or a lost region",
		Long: `restore makes the data folder of a node out of a backup, the newest one unless
--backup names another. No node may run there, and none may have run. Messages
come back at their offsets with their times, consumers and groups where they
were.

With FOLDER it makes a copy that runs on this machine alone, and a configuration
for it. The copy gets a gossip key of its own, so it can't join the deployment
that was backed up, nor be joined. Regions that are restored into the same
folder find each other.

With -c it fills the data folder that a node's configuration names. If that has
the gossip key of the deployment that was backed up, the node becomes a part of
it again when it is started: --rejoin says that this is wanted. It then asks the
other regions, and fetches what they have more. Where the region has several
nodes, give -c for each: their folders are made here at once, and are then
brought to their machines.` + addressHelp,
		Example: `  geomq restore /backups/us-east /srv/copy
  geomq server -c /srv/copy/us-east/geomq.yaml

  geomq restore s3://backups/geomq -c /etc/geomq/geomq.yaml --rejoin`,
		Args: arguments("ADDRESS", "[FOLDER]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(files) == 0) == (len(args) < 2) {
				return usagef("restore either into a FOLDER, as a copy, or with -c FILE into the data folder of that node")
			}
			if rejoin && len(files) == 0 {
				return usagef("a copy in a FOLDER never joins the deployment: for --rejoin give the node's configuration with -c FILE")
			}
			var nodes []*configs.Config
			for _, file := range files {
				cfg, err := configs.Load(file)
				if err != nil {
					return describeConfig(file, err)
				}
				nodes = append(nodes, cfg)
				if region == "" {
					region = string(cfg.Region)
				}
			}
			var name []string
			if id != "" {
				name = []string{id}
			}
			from, index, err := openBackup(cmd.Context(), args[0], geo.Region(region), name)
			if err != nil {
				return err
			}
			defer store.Discard(from)
			began := time.Now()
			bar := newBackupBar(a, "restoring")
			r := restoring.Config{Store: from, Index: index, Rejoin: rejoin, Tell: bar.show}
			if len(nodes) > 0 {
				err = restoring.Into(cmd.Context(), r, nodes...)
			} else if copied, failed := restoring.Beside(cmd.Context(), args[1], r); failed != nil {
				err = failed
			} else {
				nodes, files = []*configs.Config{copied}, []string{restoring.ConfigFile(args[1], string(copied.Region))}
			}
			bar.clear()
			if err != nil {
				return explainRestore(err)
			}
			return a.printLines(restoredLines(index, nodes, files, time.Since(began)))
		},
	}
	cmd.Flags().StringArrayVarP(&files, "config", "c", nil, "fill the data folder of the node with the configuration `FILE`; once for each node of the region")
	cmd.Flags().BoolVar(&rejoin, "rejoin", false, "with -c: the node is to be a part of the deployment that was backed up")
	cmd.Flags().StringVar(&id, "backup", "", "restore the `BACKUP` of that name (default: the newest)")
	cmd.Flags().StringVar(&region, "region", "", "restore the newest backup of `REGION`")
	return cmd
}

func explainRestore(err error) error {
	if errors.Is(err, restoring.ErrSame) {
		return fmt.Errorf("the node's configuration: %w. Started with it, the node belongs to that deployment: if that is wanted, and the region's old nodes are gone for good, say --rejoin. For a copy give a FOLDER instead of -c. Nothing was done", err)
	}
	return fmt.Errorf("%w; nothing was restored", err)
}

func restoredLines(x *backup.Index, nodes []*configs.Config, files []string, took time.Duration) []string {
	messages, bytes := x.Totals()
	lines := []string{fmt.Sprintf("restored %s, as it was at %s: %s, %s in %s", nodes[0].Region, stampText(x.Began), plural(int(messages), "message"), table.Bytes(bytes), table.Duration(took))}
	for i, cfg := range nodes {
		shown, err := filepath.Abs(files[i])
		if err != nil {
			shown = files[i]
		}
		lines = append(lines, "start it: geomq server -c "+shown)
		if cfg.Listen.Admin != "" {
			scheme := "http://"
			if cfg.TLS.On() {
				scheme = "https://"
			}
			lines = append(lines, "ask it:   geomq status --admin "+scheme+cfg.Listen.Admin)
		}
	}
	return lines
}
