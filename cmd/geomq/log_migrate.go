package main

import (
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/sys"
)

// passwordVariable holds the password for the source server of a migration.
const passwordVariable = "GEOMQ_FROM_PASSWORD"

func newMigrate(a *app) *cobra.Command {
	var f operationFlags
	var op api.MigrateRequest
	var region string
	var access accessFlags
	cmd := &cobra.Command{
		Use:   "take LOG",
		Short: "Migrate a stream from another NATS server, with its offsets and consumers",
		Long: `take copies a stream from a running NATS server into LOG at the same offsets,
and keeps following it. LOG must be new, and is closed to producers during the
migration. The stream and its clients are not affected. The stream's
configuration is checked first; --dry-run shows every setting that causes a
refusal or a warning.

--cut-over removes the stream's subjects to stop writes to it, copies the rest
and opens LOG. This takes about a second. Durable consumers keep their
positions. Repeating --cut-over migrates again those consumers that have not
been used here.

--abort cancels the migration before the cut-over.

The node connects to the other server, and keeps the credentials in memory only.
The password is read from ` + passwordVariable + ` or --from-password-file.
LOG is a log name (SALES), optionally with its origin region (SALES@us-east).` + operationHelp,
		Example: `  geomq log take SALES --from nats://old:4222 --stream SALES --dry-run
  geomq log take SALES --from nats://old:4222 --from-user ops --from-password-file pw
  geomq log take SALES --cut-over`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if op.Access, err = access.read(&op.From); err != nil {
				return err
			}
			op.Reason = f.reason
			return a.migrate(cmd, &f, op, args[0], region)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	flags := cmd.Flags()
	flags.StringVar(&op.From, "from", "", "`URL` of the server that has the stream, or a comma-separated list")
	flags.StringVar(&op.Stream, "stream", "", "`NAME` of the source stream (default: the name of LOG)")
	flags.BoolVar(&op.CutOver, "cut-over", false, "switch producers and consumers from the stream to LOG")
	flags.BoolVar(&op.Lost, "lost", false, "with --cut-over: the other server is permanently lost; open LOG with the messages copied so far")
	flags.BoolVar(&op.Abort, "abort", false, "cancel the migration before the cut-over, and leave the stream unchanged")
	flags.StringVar(&region, "region", "", "origin `REGION` of LOG (default: its only origin, or the region that is contacted)")
	access.flags(cmd)
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func (a *app) migrate(cmd *cobra.Command, f *operationFlags, op api.MigrateRequest, log, region string) error {
	op.Log, op.Region = geo.LogName(log), geo.Region(region)
	if id, err := geo.ParseCommitLog(log); err == nil {
		op.Log, op.Region = id.Log, id.Origin
	}
	if op.Region == "" {
		d, err := a.find(cmd.Context(), f.connectionFlags)
		if err != nil {
			return err
		}
		st, err := fetchStatus(cmd.Context(), d, api.ScopeAll, requestTimeout)
		if err != nil {
			return err
		}
		op.Region = migrationRegion(&st, op.Log)
	}
	return a.runOperation(cmd, f, op)
}

// migrationRegion returns the region that is migrating a stream into log. If there is none, it returns the log's only
// origin, or else the region that reported st.
func migrationRegion(st *api.Status, log geo.LogName) geo.Region {
	for _, l := range st.Logs {
		if l.Log == log && l.State == api.LogMigrating {
			return l.Region
		}
	}
	if writers := writersOf(st, log); len(writers) == 1 {
		return writers[0]
	}
	return st.Region
}

// accessFlags are the credentials for another server. Secrets come from files or the environment, because other users
// can see a command line.
type accessFlags struct{ user, password, credentials, ca, certificate, key string }

func (f *accessFlags) flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.user, "from-user", "", "user `NAME` for the other server")
	flags.StringVar(&f.password, "from-password-file", "", "`FILE` with the password (default: "+passwordVariable+")")
	flags.StringVar(&f.credentials, "from-creds", "", "`FILE` with NATS credentials (.creds)")
	flags.StringVar(&f.ca, "from-ca", "", "CA certificate `FILE` for verifying the other server")
	flags.StringVar(&f.certificate, "from-cert", "", "client certificate `FILE`")
	flags.StringVar(&f.key, "from-key", "", "client key `FILE`")
}

// read loads the credential files, and moves any credentials out of the URL, which is shown to other users. It returns
// nil if there are no credentials.
func (f *accessFlags) read(from *string) (*api.Access, error) {
	access := api.Access{User: f.user, Password: os.Getenv(passwordVariable)}
	for _, part := range []struct {
		file string
		to   *string
	}{{f.password, &access.Password}, {f.credentials, &access.Credentials}, {f.ca, &access.CA}, {f.certificate, &access.Certificate}, {f.key, &access.Key}} {
		if part.file == "" {
			continue
		}
		text, err := sys.ReadSmallFile(part.file)
		if err != nil {
			return nil, usagef("%w", err)
		}
		*part.to = string(text)
	}
	access.Password = strings.TrimRight(access.Password, "\r\n")
	servers := strings.Split(*from, ",")
	for i, server := range servers {
		u, err := url.Parse(strings.TrimSpace(server))
		if err != nil {
			return nil, usagef("--from must be a URL such as nats://old:4222")
		}
		if u.User != nil {
			access.User = u.User.Username()
			if password, given := u.User.Password(); given {
				access.Password = password
			}
			u.User = nil
		}
		servers[i] = u.String()
	}
	*from = strings.Join(slices.Compact(servers), ",")
	if access.User == "" {
		access.Password = ""
	}
	if (access.Certificate == "") != (access.Key == "") {
		return nil, usagef("--from-cert and --from-key must be used together")
	}
	if access == (api.Access{}) {
		return nil, nil
	}
	return &access, nil
}
