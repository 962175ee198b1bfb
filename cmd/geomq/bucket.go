package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
)

func newBucket(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bucket",
		Short: "Manage KV buckets that are replicated to all regions",
		Long: `bucket manages KV buckets that are replicated to all regions. Any NATS client
can use one by name in any region. Reads are served locally, and writes are
forwarded to the bucket's home region. A key has the same revisions everywhere.`,
		Example: "  geomq bucket ls",
	}
	asGroup(cmd)
	cmd.AddCommand(newBucketCreate(a), newBucketList(a), newBucketShow(a), newBucketMove(a), newBucketDelete(a))
	return cmd
}

func newBucketCreate(a *app) *cobra.Command {
	var f operationFlags
	op := api.CreateBucketRequest{}
	cmd := &cobra.Command{
		Use:   "create NAME --home REGION",
		Short: "Create a KV bucket in all regions",
		Long: `create creates the bucket NAME in every region. All writes go through its home
region, so choose the region with the most writers. While the home region is
down, the bucket is read-only.` + operationHelp,
		Example: `  geomq bucket create conf --home us-east --yes
  geomq bucket create flags --home eu-west --history 5 --yes
  nats kv put conf color red   # in any region`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if op.Home == "" {
				return usagef("geomq bucket create needs --home REGION: the region that handles the bucket's writes")
			}
			op.Bucket = geo.Bucket(args[0])
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar((*string)(&op.Home), "home", "", "`REGION` that handles the bucket's writes (required)")
	cmd.Flags().IntVar(&op.History, "history", 1, "keep the newest `N` revisions of each key")
	a.completeFlag(cmd, "home", &f.connectionFlags, regionNames)
	return cmd
}

func newBucketMove(a *app) *cobra.Command {
	var f operationFlags
	op := api.MoveBucketRequest{}
	cmd := &cobra.Command{
		Use:   "move NAME --home REGION",
		Short: "Change a bucket's home region",
		Long: `move makes REGION the home of the bucket NAME. Keys keep their revisions. Writes
are rejected for a few seconds, and watchers resume automatically.

If the current home is down, --lost moves the bucket without it, using the data
that the other regions have. Writes that only the old home had acknowledged are
missing from the bucket, and go to its ledger when that region returns (geomq
ledger ls). New revisions then start 50,000 higher.` + operationHelp,
		Example: `  geomq bucket move conf --home eu-west --yes
  geomq bucket move conf --home eu-west --lost --reason "us-east burnt down" --yes`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if op.Home == "" {
				return usagef("geomq bucket move needs --home REGION: the new home region")
			}
			op.Bucket, op.Reason = geo.Bucket(args[0]), f.reason
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar((*string)(&op.Home), "home", "", "the new home `REGION` (required)")
	cmd.Flags().BoolVar(&op.Lost, "lost", false, "the current home is down: move the bucket without it")
	a.completeFirst(cmd, &f.connectionFlags, bucketNames)
	a.completeFlag(cmd, "home", &f.connectionFlags, regionNames)
	return cmd
}

func newBucketDelete(a *app) *cobra.Command {
	var f operationFlags
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a bucket and its data from all regions",
		Long: `delete deletes the bucket NAME and all its data from every region. A region that
is down deletes it when it returns.` + operationHelp,
		Example: "  geomq bucket delete conf --yes",
		Args:    arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.DeleteBucketRequest{Bucket: geo.Bucket(args[0]), Reason: f.reason}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	a.completeFirst(cmd, &f.connectionFlags, bucketNames)
	return cmd
}

func bucketNames(st *api.Status) (names []string) {
	for _, b := range st.Buckets {
		names = append(names, string(b.Name))
	}
	return names
}

func newBucketList(a *app) *cobra.Command {
	return newView(a, &cobra.Command{
		Use:   "ls",
		Short: "List the replicated buckets",
		Long: `ls lists the buckets that are replicated to all regions. Buckets that clients
create themselves exist in one region only; use "nats kv ls" there.`,
		Example: "  geomq bucket ls\n  geomq bucket ls --json | jq -r '.buckets[].name'",
	}, view{
		lines: func(out term.Output, st *api.Status) []string {
			if len(st.Buckets) == 0 {
				return append([]string{"there are no buckets; create one with: geomq bucket create NAME --home REGION"}, problemLines(out, st)...)
			}
			return append(bucketTable(st).Lines(out), problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Buckets  []api.Bucket `json:"buckets"`
				Problems []string     `json:"problems,omitempty"`
			}{orEmpty(st.Buckets), st.Problems}
		},
	})
}

func bucketTable(st *api.Status) *term.Table {
	t := term.NewTable(term.Column{Title: "BUCKET"}, term.Column{Title: "HOME"}, term.Column{Title: "HISTORY", Right: true, DropPriority: 1},
		term.Column{Title: "REVISION", Right: true}, term.Column{Title: "SIZE", Right: true}, term.Column{Title: "STATE"})
	for i := range st.Buckets {
		b := &st.Buckets[i]
		newest := api.BucketCopy{State: api.BucketWaiting}
		for _, c := range b.Copies {
			if c.Revision >= newest.Revision && newest.State != api.BucketOpen {
				newest = c
			}
		}
		t.Row(term.Text(string(b.Name)), term.Text(string(b.Home)), term.Text(fmt.Sprint(b.History)),
			term.Text(term.Count(newest.Revision)), term.Text(term.Bytes(newest.Bytes)), bucketState(newest.State))
	}
	return t
}

func bucketState(s api.BucketState) term.Cell {
	style := term.Good
	if s != api.BucketOpen {
		style = term.Warn
	}
	return term.Cell{Text: string(s), Style: style}
}

func newBucketShow(a *app) *cobra.Command {
	var f viewFlags
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show the state of a bucket in each region",
		Long: `show reports for each region whether clients can read and write the bucket, and
its latest revision there.`,
		Example: "  geomq bucket show conf\n  geomq bucket show conf --watch",
		Args:    arguments("NAME"),
	}
	newViewOf(a, cmd, &f, func(args []string) (view, error) {
		of := func(st *api.Status) *api.Bucket {
			at := slices.IndexFunc(st.Buckets, func(b api.Bucket) bool { return string(b.Name) == args[0] })
			if at < 0 {
				return nil
			}
			return &st.Buckets[at]
		}
		return view{
			check: func(st *api.Status) error {
				if of(st) == nil {
					return fmt.Errorf("there is no replicated bucket %q; see geomq bucket ls", args[0])
				}
				return nil
			},
			lines: func(out term.Output, st *api.Status) []string {
				return append(bucketLines(out, of(st)), problemLines(out, st)...)
			},
			document: func(st *api.Status) any {
				return struct {
					*api.Bucket
					Problems []string `json:"problems,omitempty"`
				}{of(st), st.Problems}
			},
		}, nil
	})
	a.completeFirst(cmd, &f.connectionFlags, bucketNames)
	return cmd
}

func bucketLines(out term.Output, b *api.Bucket) []string {
	lines := []string{out.Paint(term.Strong, term.Clean(fmt.Sprintf("%s, home %s, history %d, log %s", b.Name, b.Home, b.History, b.Log)))}
	t := term.NewTable(term.Column{Title: "  REGION"}, term.Column{Title: "STATE"}, term.Column{Title: "REVISION", Right: true},
		term.Column{Title: "REVISIONS", Right: true, DropPriority: 1}, term.Column{Title: "SIZE", Right: true}, term.Column{Title: "PROBLEM"})
	copies := slices.SortedFunc(slices.Values(b.Copies), func(x, y api.BucketCopy) int { return cmp.Compare(x.Region, y.Region) })
	for _, c := range copies {
		t.Row(term.Text("  "+string(c.Region)), bucketState(c.State), term.Text(term.Count(c.Revision)), term.Text(term.Count(c.Revisions)),
			term.Text(term.Bytes(c.Bytes)), term.Text(cmp.Or(c.Problem, term.None)))
	}
	return append(lines, t.Lines(out)...)
}
