package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// walk visits every command except cobra's built-in ones.
func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, child := range cmd.Commands() {
		if child.Name() != "help" && child.Name() != "completion" {
			walk(child, visit)
		}
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	walk(newRoot(newCLI(nil).app), func(cmd *cobra.Command) {
		path := cmd.CommandPath()
		if cmd.Short == "" || cmd.Long == "" || cmd.Example == "" {
			t.Errorf("%s has no Short, Long or Example", path)
		}
		if strings.HasSuffix(cmd.Short, ".") || strings.Contains(cmd.Short, "\n") {
			t.Errorf("%s: Short is a sentence part without a dot: %q", path, cmd.Short)
		}
		for line := range strings.SplitSeq(cmd.Long, "\n") {
			if len(line) > 80 {
				t.Errorf("%s: a line of Long has %d characters: %s", path, len(line), line)
			}
		}
		if !strings.Contains(cmd.Example, path) {
			t.Errorf("no example of %s shows it:\n%s", path, cmd.Example)
		}
		if cmd.RunE == nil || cmd.Args == nil {
			t.Errorf("%s does not check its arguments", path)
		}
	})
}

func TestExamplesUseFlagsThatExist(t *testing.T) {
	walk(newRoot(newCLI(nil).app), func(cmd *cobra.Command) {
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			if _, after, ok := strings.Cut(line, "geomq "); ok {
				mustParse(t, cmd.CommandPath(), after)
			}
		}
	})
}

// inBlocks and inSentences find commands in documents.
var (
	inBlocks    = regexp.MustCompile(`(?m)^geomq (.*)$`)
	inSentences = regexp.MustCompile("`geomq ([^`]+)`")
)

func TestDocumentedCommandsExist(t *testing.T) {
	for _, pattern := range []string{"../../README.md", "../../docs/*.md", "../../docs/design/*.md"} {
		pages, err := filepath.Glob(pattern)
		if err != nil || len(pages) == 0 {
			t.Fatalf("%s: %v", pattern, err)
		}
		for _, page := range pages {
			text, err := os.ReadFile(page)
			if err != nil {
				t.Fatal(err)
			}
			for i, part := range strings.Split(string(text), "```") {
				commands := inSentences
				if i%2 == 1 {
					commands = inBlocks
				}
				for _, found := range commands.FindAllStringSubmatch(part, -1) {
					mustParse(t, page, found[1])
				}
			}
		}
	}
}

// mustParse checks that the command and flags in line, which omits "geomq", exist.
func mustParse(t *testing.T, where, line string) {
	t.Helper()
	line, _, _ = strings.Cut(line, " #")
	target, rest, err := newRoot(newCLI(nil).app).Find(strings.Fields(line))
	if err != nil {
		t.Errorf("%s: %q: %v", where, line, err)
		return
	}
	takes := strings.Contains(target.Use, " ") // it takes an argument as well as subcommands
	if len(rest) > 0 && target.HasSubCommands() && !takes && !strings.HasPrefix(rest[0], "-") {
		t.Errorf("%s: %q: %s has no command %s", where, line, target.CommandPath(), rest[0])
	}
	for _, word := range rest {
		name, ok := strings.CutPrefix(word, "--")
		if name, _, _ = strings.Cut(name, "="); ok && target.Flags().Lookup(name) == nil && name != "help" {
			t.Errorf("%s: %q: %s has no flag --%s", where, line, target.CommandPath(), name)
		}
	}
}

func TestWrongUsageShowsUsageOnStderrAndExits2(t *testing.T) {
	for _, c := range []struct{ line, message string }{
		{"", "geomq needs a command"},
		{"statsu", `unknown command "statsu" for geomq; did you mean status?`},
		{"link", "geomq link needs a command"},
		{"link lst", `unknown command "lst" for geomq link; did you mean ls or set?`},
		{"status --wacth", "unknown flag: --wacth"},
		{"status now", `"now" is one argument too many`},
		{"status --admin http://a --dev b", "--admin and --dev are mutually exclusive"},
		{"status --admin ftp://a", "ftp://a"},
		{"import", "geomq import needs FILE"},
		{"import -", "needs --topic"},
		{"import - --topic orders.a --on-error maybe", "neither skip nor stop"},
		{"pub orders.> x", "wildcard"},
		{"pub orders.a x --header novalue", "is not NAME:VALUE"},
		{"pub orders.a x --count 0", "--count must be at least 1"},
		{"pub orders.a x --nats nats://a --region b", "--nats and --region"},
		{"sub ORDERS --from yesterday", "yesterday"},
		{"sub 'OR DERS'", "not a log name"},
		{"sub ORDERS@us-east --origin us-east", "already includes its origin"},
		{"backup list", "geomq backup ls needs ADDRESS"},
		{"restore backups copy --rejoin", "never joins the deployment"},
		{"failover", "geomq failover needs REGION"},
		{"failover eu-west --from us-east", "either as REGION or with --from"},
		{"log show", "geomq log show needs LOG"},
		{"log show 'OR DERS'", "not a log name"},
		{"log purge ORDERS@us-east", "exactly one of before, keep and subject"},
		{"log purge ORDERS@us-east --keep 3 --before 4", "exactly one of before, keep and subject"},
		{"log purge ORDERS --keep 3", "write a log with its origin"},
		{"log purge GEOMQ@us-east --keep 3", "managed by geomq"},
		{"log delete ORDERS@us-east", "needs OFFSETS"},
		{"log delete ORDERS@us-east 9-5", "ends before it begins"},
		{"log delete ORDERS@us-east 0", "not an offset"},
		{"log repair ORDERS@us-east", "needs --region"},
		{"log repair ORDERS@us-east --region eu-west --from eu-west", "from itself"},
		{"link accept-gap ORDERS@us-east", "needs --region"},
		{"link accept-gap ORDERS@us-east --region us-east", "is the origin"},
		{"link accept-gap ORDERS@us-east --region eu-west --offsets x", "--offsets"},
		{"ledger ls --limit 0", "--limit"},
		{"ledger ls ORDERS", "write a log with its origin"},
		{"ledger show 42", "not a ledger ID"},
		{"ledger republish", "either IDs or --log"},
		{"ledger republish ORDERS@us-east/1/42 --log ORDERS@us-east", "either IDs or --log"},
		{"events --after yesterday", "--after"},
		{"trace", "geomq trace needs ID"},
		{"trace 42 --from yesterday", "--from must be an offset (1234)"},
		{"trace 42 --from 0", "--from must be an offset (1234)"},
		{"trace 42 --log ORDERS --to 17", "--to 17 is an offset, so it needs one CommitLog"},
		{"events --tail -7", "--tail"},
		{"events --tail many", `--tail takes a whole number, not "many"; see geomq events --help`},
		{"group create A --topic a --ack-wait 5", `--ack-wait takes a duration such as 500ms, 30s or 2h, not "5"; see geomq group create --help`},
		{"config check", "geomq config check needs FILE"},
		{"server", "needs -c FILE"},
		{"server -c x --log-level loud", "--log-level"},
		{"server -c x --log-format xml", "--log-format"},
		{"dev --regions a,a", "names a twice"},
		{"dev --regions A", "not a region name"},
		{"dev --ports 80", "neither default nor random"},
		{"dev --brokers 9", "one broker, or 3 to 5"},
		{"dev --brokers 2", "one broker, or 3 to 5"},
	} {
		r := newCLI(nil).run(t.Context(), words(c.line)...)
		if r.code != exitUsage || r.out != "" {
			t.Errorf("geomq %s: exit code %d, stdout %q; want %d and nothing", c.line, r.code, r.out, exitUsage)
		}
		contains(t, r.err, c.message, "--help")
	}
}

// words splits a line at blanks outside of single quotes.
func words(line string) []string {
	var all []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			all = append(all, part)
			continue
		}
		all = append(all, strings.Fields(part)...)
	}
	return all
}

func TestHelpGoesToStdout(t *testing.T) {
	r := newCLI(nil).run(t.Context(), "verify", "--help")
	if r.code != exitOK || r.err != "" {
		t.Fatalf("exit code %d, stderr %q", r.code, r.err)
	}
	contains(t, r.out, "The exit code is 0", "geomq verify ORDERS@us-east --json")
}

func TestVersion(t *testing.T) {
	commit, date = "6e76e34", "2026-12-22T10:44:00Z"
	defer func() { commit, date = "", "" }()
	release = "1.2.3"
	defer func() { release = "" }()
	line := newCLI(nil).run(t.Context(), "version").out
	if !strings.HasPrefix(line, "geomq 1.2.3 (go") || !strings.HasSuffix(line, ") commit 6e76e34 of 2026-12-22T10:44:00Z\n") {
		t.Errorf("%q", line)
	}
	var reported build
	if err := json.Unmarshal([]byte(newCLI(nil).run(t.Context(), "version", "--json").out), &reported); err != nil || reported.Version != "1.2.3" || reported.Commit != "6e76e34" || reported.OS != runtime.GOOS {
		t.Errorf("%+v, %v", reported, err)
	}
}
