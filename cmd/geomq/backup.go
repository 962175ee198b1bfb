package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"geomq/backup"
	"geomq/backup/store"
	"geomq/cmd/geomq/internal/table"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
)

// addressHelp says where backups can be.
const addressHelp = `
ADDRESS is a folder (/backups/us-east), which keeps many backups, a single file
that ends in .tar for one, or a bucket (s3://bucket/prefix).`

type backupFlags struct {
	where
	region  string
	keep    int
	trusted bool
	json    bool
}

func newBackup(a *app) *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup ADDRESS",
		Short: "Back up a region while it works, list backups and prove them",
		Long: `backup ADDRESS brings what a region has into a folder, a file or a bucket, while
its nodes run: logs, clients' own streams, buckets and object stores, all
consumers and consumer groups with their positions, ledgers, users and
configuration. geomq restore makes a region of it.

Where there is a backup already, only what is new is read. One that was broken
off is no backup; the next one goes on with what it had written. At the end all
that is new is read back and compared with the logs' seals.

A backup holds all messages, and hashes of users' passwords, so keep it where
only you can read it. Gossip key, private keys, passwords and the webhook of
alerts are not in it.` + addressHelp + `
Where nodes have a users file, it takes the role admin.`,
		Example: `  geomq backup /backups/us-east --keep 14
  geomq backup s3://backups/geomq --region eu-west
  geomq backup us-east.tar
  geomq backup ls /backups/us-east
  geomq backup check /backups/us-east`,
		Args: arguments("ADDRESS"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.keep < 0 {
				return usagef("--keep is how many backups stay: 1 or more")
			}
			return a.backUp(cmd.Context(), &f, args[0])
		},
	}
	f.where.flags(cmd)
	cmd.Flags().StringVar(&f.region, "region", "", "back up `REGION` (default: that of the node that answers)")
	cmd.Flags().IntVar(&f.keep, "keep", 0, "afterwards remove this region's backups but for the newest `N` (default: keep all)")
	cmd.Flags().BoolVar(&f.trusted, "no-check", false, "don't read back what was written")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object")
	a.completeFlag(cmd, "region", &f.where, regionNames)
	cmd.AddCommand(newBackupList(a), newBackupCheck(a))
	return cmd
}

// madeBackup is what people are told of one.
type madeBackup struct {
	ID       string     `json:"id"`
	Region   geo.Region `json:"region"`
	At       time.Time  `json:"at"`
	Seconds  float64    `json:"seconds"`
	Streams  int        `json:"streams"`
	Messages uint64     `json:"messages"`
	// Bytes are those of the messages, New those that were read for it, Stored what its objects take.
	Bytes   uint64         `json:"bytes"`
	New     uint64         `json:"new_bytes"`
	Stored  uint64         `json:"stored_bytes"`
	Checked *backup.Report `json:"checked,omitempty"`
}

func made(x *backup.Index) madeBackup {
	m := madeBackup{
		ID: x.ID, Region: x.Region.Region, At: x.Began, Seconds: x.Ended.Sub(x.Began).Seconds(), Streams: len(x.Streams), New: x.Written, Stored: uint64(x.Size()),
	}
	m.Messages, m.Bytes = x.Totals()
	return m
}

func (a *app) backUp(ctx context.Context, f *backupFlags, address string) error {
	d, err := a.find(ctx, f.where)
	if err != nil {
		return err
	}
	in, err := store.Open(ctx, address)
	if err != nil {
		return err
	}
	defer store.Discard(in)
	bar := newBackupBar(a, "backing up")
	index, err := backup.Make(ctx, backup.Config{Source: &backup.Nodes{Client: d.node, Name: geo.Region(f.region)}, Store: in, Keep: f.keep, Tell: bar.show})
	bar.clear()
	if index != nil && err != nil { // it is there
		a.notice("the backup is whole, but older ones could not be removed: %s", term.Clean(err.Error()))
		err = nil
	}
	if err != nil {
		return fmt.Errorf("%w; there is no new backup, and those from before are as they were", err)
	}
	report := &backup.Report{}
	if !f.trusted {
		bar := newBackupBar(a, "reading back")
		report, err = backup.CheckNew(ctx, in, index, bar.show)
		bar.clear()
		if err != nil {
			return fmt.Errorf("the backup %s could not be read back: %w", index.ID, err)
		}
	}
	if err := in.Close(); err != nil {
		return err
	}
	m := made(index)
	if !f.trusted {
		m.Checked = report
	}
	if f.json {
		err = a.printJSON(m)
	} else {
		err = a.printLines(append([]string{fmt.Sprintf("%s of %s: %s in %s, %s; %s were new, and %s are kept; %s",
			m.ID, m.Region, plural(int(m.Messages), "message"), plural(int(m.Streams), "stream"), table.Bytes(m.Bytes), table.Bytes(m.New), table.Bytes(m.Stored),
			table.Duration(time.Duration(m.Seconds*float64(time.Second))))}, reportLines(m.Checked)...))
	}
	return errors.Join(err, damaged(report))
}

// damaged is the error for a backup that isn't what it should be.
func damaged(r *backup.Report) error {
	if len(r.Damage) == 0 {
		return nil
	}
	return fmt.Errorf("%w in %s: make another one, and see whether the region's own copy is well: geomq status", backup.ErrDamaged, plural(int(len(r.Damage)), "place"))
}

func reportLines(r *backup.Report) (lines []string) {
	if r == nil {
		return nil
	}
	for _, text := range r.Damage {
		lines = append(lines, "damaged: "+term.Clean(text))
	}
	return append(lines, fmt.Sprintf("read back: %s, %s equal to their seals", plural(int(r.Messages), "message"), plural(int(r.Sealed), "block")))
}

func newBackupList(a *app) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "ls ADDRESS",
		Aliases: []string{"list"}, // else it would be taken for a folder to back up into
		Short:   "List the backups at an address",
		Long:    `ls lists the backups at an address, the oldest first.` + addressHelp,
		Example: `  geomq backup ls /backups/us-east`,
		Args:    arguments("ADDRESS"),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, err := store.Open(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			defer store.Discard(from)
			all, err := backup.List(cmd.Context(), from)
			if err != nil && len(all) == 0 {
				return err
			}
			shown := []madeBackup{}
			t := table.New(table.Column{Title: "BACKUP"}, table.Column{Title: "REGION"}, table.Column{Title: "MESSAGES", Right: true}, table.Column{Title: "SIZE", Right: true},
				table.Column{Title: "NEW", Right: true}, table.Column{Title: "KEPT", Right: true}, table.Column{Title: "TOOK", Right: true})
			for _, x := range all {
				m := made(x)
				shown = append(shown, m)
				t.Row(table.Text(m.ID), table.Text(string(m.Region)), table.Text(table.Count(m.Messages)), table.Text(table.Bytes(m.Bytes)),
					table.Text(table.Bytes(m.New)), table.Text(table.Bytes(m.Stored)), table.Text(table.Duration(x.Ended.Sub(x.Began))))
			}
			switch {
			case asJSON:
				return errors.Join(a.printJSON(shown), err)
			case t.Len() == 0:
				return a.printLines([]string{"there is no backup at this address"})
			}
			return errors.Join(a.printLines(t.Lines(a.out)), err)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print a JSON list")
	return cmd
}

func newBackupCheck(a *app) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "check ADDRESS [BACKUP]",
		Short: "Prove a backup without restoring it",
		Long: `check reads all of a backup, the newest one unless BACKUP names another: each
object has to be what was written, and each sealed block of a log equal to the
seal that its origin has made. What is damaged is listed; the exit code is 1.` + addressHelp,
		Example: `  geomq backup check /backups/us-east`,
		Args:    arguments("ADDRESS", "[BACKUP]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			from, index, err := openBackup(cmd.Context(), args[0], "", args[1:])
			if err != nil {
				return err
			}
			defer store.Discard(from)
			bar := newBackupBar(a, "reading")
			report, err := backup.Check(cmd.Context(), from, index, bar.show)
			bar.clear()
			if err != nil {
				return err
			}
			if asJSON {
				err = a.printJSON(report)
			} else {
				err = a.printLines(append([]string{index.ID}, reportLines(report)...))
			}
			return errors.Join(err, damaged(report))
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	return cmd
}

// openBackup finds a backup by its name, or the newest one of a region, of any where that is empty.
func openBackup(ctx context.Context, address string, region geo.Region, name []string) (store.Store, *backup.Index, error) {
	from, err := store.Open(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	var index *backup.Index
	if len(name) > 0 {
		index, err = backup.Open(ctx, from, name[0])
	} else {
		index, err = backup.Newest(ctx, from, region)
	}
	if err != nil {
		store.Discard(from)
		return nil, nil, fmt.Errorf("%s: %w; see geomq backup ls", address, err)
	}
	return from, index, nil
}
