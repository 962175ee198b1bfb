package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

const addressHelp = `

ADDRESS is a directory (/backups/us-east) or a bucket (s3://bucket/prefix),
which can hold many backups, or a .tar file, which holds one.`

type backupFlags struct {
	connectionFlags
	region    string
	keep      int
	skipCheck bool
	json      bool
}

func newBackup(a *app) *cobra.Command {
	var f backupFlags
	cmd := &cobra.Command{
		Use:   "backup ADDRESS",
		Short: "Back up a running region, and list, verify and erase from backups",
		Long: `backup ADDRESS copies a running region to a directory, a file or a bucket. It
includes logs, plain JetStream streams, KV buckets, object stores, consumers and
consumer groups with their positions, ledgers, users and configuration. Use
geomq restore to restore it.

Backups are incremental: only data that is not at ADDRESS yet is read. An
interrupted backup cannot be restored, but the next one reuses its data. At the
end, all new data is read back and verified against the logs' seals.

A backup contains all messages and the users' password hashes, so restrict
access to it. It does not contain the gossip key, private keys, passwords or the
alert webhook.` + addressHelp + `

If the nodes have a users file, the role admin is required.`,
		Example: `  geomq backup /backups/us-east --keep 14
  geomq backup s3://backups/geomq --region eu-west
  geomq backup us-east.tar
  geomq backup ls /backups/us-east
  geomq backup check /backups/us-east`,
		Args: arguments("ADDRESS"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.keep < 0 {
				return usagef("--keep is the number of backups to keep, and must be at least 1")
			}
			return a.backUp(cmd.Context(), &f, args[0])
		},
	}
	f.connectionFlags.flags(cmd)
	cmd.Flags().StringVar(&f.region, "region", "", "back up `REGION` (default: the region of the node that is contacted)")
	cmd.Flags().IntVar(&f.keep, "keep", 0, "afterwards, delete all but the newest `N` backups of this region (default: keep all)")
	cmd.Flags().BoolVar(&f.skipCheck, "no-check", false, "do not verify the backup after writing it")
	cmd.Flags().BoolVar(&f.json, "json", false, "print one JSON object")
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	cmd.SetUsageTemplate(runnableUsage)
	cmd.AddCommand(newBackupList(a), newBackupCheck(a), newBackupErase(a))
	return cmd
}

// backupSummary is the command's output for one backup.
type backupSummary struct {
	ID       string     `json:"id"`
	Region   geo.Region `json:"region"`
	At       time.Time  `json:"at"`
	Seconds  float64    `json:"seconds"`
	Streams  int        `json:"streams"`
	Messages uint64     `json:"messages"`
	// Bytes is the size of all messages, New the size of those read for this backup, and Stored the size of its
	// objects.
	Bytes   uint64         `json:"bytes"`
	New     uint64         `json:"new_bytes"`
	Stored  uint64         `json:"stored_bytes"`
	Checked *backup.Report `json:"checked,omitempty"`
}

func summarizeBackup(x *backup.Index) backupSummary {
	m := backupSummary{
		ID: x.ID, Region: x.Region.Region, At: x.Began, Seconds: x.Ended.Sub(x.Began).Seconds(), Streams: len(x.Streams), New: x.Written, Stored: uint64(x.Size()),
	}
	m.Messages, m.Bytes = x.Totals()
	return m
}

func (a *app) backUp(ctx context.Context, f *backupFlags, address string) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	in, err := store.Open(ctx, address)
	if err != nil {
		return err
	}
	defer store.Discard(in)
	bar := newBackupBar(a, "backing up")
	index, err := backup.Make(ctx, backup.Config{Source: &backup.Nodes{Client: d.node, Name: geo.Region(f.region)}, Store: in, Tell: bar.show})
	bar.clear()
	if index != nil && err != nil { // the backup itself succeeded
		a.notice("the backup is complete, but its temporary objects could not be deleted: %s", term.Clean(err.Error()))
		err = nil
	}
	if err != nil {
		return fmt.Errorf("%w; no backup was created, and earlier backups are unchanged", err)
	}
	report := &backup.Report{}
	if !f.skipCheck {
		bar := newBackupBar(a, "verifying")
		report, err = backup.CheckNew(ctx, in, index, bar.show)
		bar.clear()
		if err != nil {
			return fmt.Errorf("the backup %s could not be read back: %w", index.ID, err)
		}
	}
	if f.keep > 0 && len(report.Damage) == 0 { // a damaged backup must not replace an intact one
		err := backup.Prune(ctx, in, index.Region.Region, index.Region.Deployment, f.keep, time.Now())
		if err != nil && !errors.Is(err, errors.ErrUnsupported) { // a single file has no older backups
			a.notice("the backup is complete, but older ones could not be deleted: %s", term.Clean(err.Error()))
		}
	}
	if err := in.Close(); err != nil {
		return err
	}
	if len(report.Damage) == 0 {
		_, err := d.node.Do(ctx, api.BackupDoneRequest{Region: index.Region.Region, ID: index.ID}, func(api.Step) {})
		if err != nil {
			a.notice("the backup is complete, but monitoring does not show it: %s", term.Clean(err.Error()))
		}
	}
	m := summarizeBackup(index)
	if !f.skipCheck {
		m.Checked = report
	}
	if f.json {
		err = a.printJSON(m)
	} else {
		err = a.printLines(append([]string{fmt.Sprintf("%s of %s: %s in %s, %s; %s new, %s stored; %s",
			m.ID, m.Region, plural(int(m.Messages), "message"), plural(int(m.Streams), "stream"), term.Bytes(m.Bytes), term.Bytes(m.New), term.Bytes(m.Stored),
			term.Duration(time.Duration(m.Seconds*float64(time.Second))))}, reportLines(m.Checked)...))
	}
	return errors.Join(err, corruptionError(report))
}

// corruptionError returns an error if r reports corruption.
func corruptionError(r *backup.Report) error {
	if len(r.Damage) == 0 {
		return nil
	}
	return fmt.Errorf("%w in %s: create a new backup, and check the region's own data with geomq status", backup.ErrDamaged, plural(int(len(r.Damage)), "place"))
}

func reportLines(r *backup.Report) (lines []string) {
	if r == nil {
		return nil
	}
	for _, text := range r.Damage {
		lines = append(lines, "corrupt: "+term.Clean(text))
	}
	return append(lines, fmt.Sprintf("verified: %s, %s matching their seals", plural(int(r.Messages), "message"), plural(int(r.Sealed), "block")))
}

func newBackupList(a *app) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "ls ADDRESS",
		Aliases: []string{"list"}, // otherwise "list" would be taken as the backup directory
		Short:   "List the backups at an address",
		Long:    `ls lists the backups at an address, oldest first.` + addressHelp,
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
			shown := []backupSummary{}
			t := term.NewTable(term.Column{Title: "BACKUP"}, term.Column{Title: "REGION"}, term.Column{Title: "MESSAGES", Right: true}, term.Column{Title: "SIZE", Right: true},
				term.Column{Title: "NEW", Right: true}, term.Column{Title: "STORED", Right: true}, term.Column{Title: "DURATION", Right: true})
			for _, x := range all {
				m := summarizeBackup(x)
				shown = append(shown, m)
				t.Row(term.Text(m.ID), term.Text(string(m.Region)), term.Text(term.Count(m.Messages)), term.Text(term.Bytes(m.Bytes)),
					term.Text(term.Bytes(m.New)), term.Text(term.Bytes(m.Stored)), term.Text(term.Duration(x.Ended.Sub(x.Began))))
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
	var region string
	cmd := &cobra.Command{
		Use:   "check ADDRESS [BACKUP]",
		Short: "Verify a backup without restoring it",
		Long: `check reads a whole backup: BACKUP, or the newest one. It verifies the checksum
of every object, and compares every sealed block of a log with its origin's
seal. If it finds corruption, it lists it and exits with code 1.

If several regions share ADDRESS, run it for each of them with --region.` + addressHelp,
		Example: `  geomq backup check /backups/us-east
  geomq backup check s3://backups/geomq --region eu-west`,
		Args: arguments("ADDRESS", "[BACKUP]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			named := len(args) > 1
			if named && region != "" {
				return usagef("specify either BACKUP or --region")
			}
			id := ""
			if named {
				id = args[1]
			}
			from, index, err := backup.Find(cmd.Context(), args[0], geo.Region(region), id)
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
			if !named && region == "" {
				a.noticeOtherRegions(cmd.Context(), from, index.Region.Region, "checked")
			}
			return errors.Join(err, corruptionError(report))
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object")
	cmd.Flags().StringVar(&region, "region", "", "check the newest backup of `REGION`")
	return cmd
}

// noticeOtherRegions names the regions that a command has left out, because it chose the newest backup of any region.
// done says what the command did with that backup.
func (a *app) noticeOtherRegions(ctx context.Context, from store.Store, chosen geo.Region, done string) {
	regions, err := backup.Regions(ctx, from)
	if err != nil {
		a.notice("could not find out whether other regions have backups at this address: %s", term.Clean(err.Error()))
		return
	}
	others := slices.DeleteFunc(regions, func(r geo.Region) bool { return r == chosen })
	if len(others) == 0 {
		return
	}
	text := fmt.Sprintf("only %s was %s, but this address also has backups of %s: repeat the command for each, as with --region %s", chosen, done, joined(others), others[0])
	a.notice("%s", term.Clean(text))
}
