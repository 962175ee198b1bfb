package configs

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"testing"

	"geomq/geo/users"
)

// spellings matches «the usual spelling|an equivalent one».
var spellings = regexp.MustCompile(`«(.*?)\|(.*?)»`)

// checkSpellings checks that both spellings of a file give the same result.
func checkSpellings[T any](t *testing.T, parse func([]byte) (T, error), file string) {
	t.Helper()
	want, err := parse([]byte(spellings.ReplaceAllString(file, "$1")))
	if err != nil {
		t.Fatal(err)
	}
	got, err := parse([]byte(spellings.ReplaceAllString(file, "$2")))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v\ngot  %+v\nwant %+v", err, got, want)
	}
}

func TestNodeSpellingsAreNormalized(t *testing.T) {
	t.Setenv("TEST_MODE", "Single")
	t.Setenv("TEST_VIEW", "Yes")
	checkSpellings(t, Parse, `
region: us-east
regions: [us-east, «"2024"|2024»]
node: «"007"|007»
data: «"2026-01-02"|2026-01-02»
role: «region|Region»
insecure: «false|"false"»
own: {allow: «false|OFF»}
status: {tolerance: «0s|0»}
gossip: {join: «["a:1"]|"a:1"»}
gateway: {failback: «manual|MANUAL», elsewhere: «false|0»}
link: {compression: «zstd|ZSTD», via: {«"2024"|2024»: "a:1"}}
failover: {takeover: «manual|Manual», on_silence: «takeover|TakeOver», failback: «manual|" manual "»}
alerts: {format: «dingtalk|DingTalk», secret: «"1.10"|1.10»}
logs:
- name: Orders
  topics: «[Orders.>]|Orders.>»
  aliases: «[sales]|sales»
  mode: «single|${TEST_MODE}»
  view: «true|${TEST_VIEW}»
  compress: «false|'FALSE'»
  flush: «sync|SYNC»
  queues: «4|"4"»
  retention: {max_entries: «1000000|1_000_000»}
  confirm: {regions: «1|"1"», fallback: «async|Async»}
  max_unreplicated: {entries: «50|50.0», action: «slow|SLOW»}
`)
}

func TestGatewaySpellingsAreNormalized(t *testing.T) {
	checkSpellings(t, ParseGateway, `
join: «["http://a:8300"]|http://a:8300»
failback: «manual|Manual»
insecure: «true|"true"»
drain_rate: «5|"5"»
`)
}

func TestUsersFileIsRewrittenWithNormalizedSpellings(t *testing.T) {
	rewrite := func(data []byte) (string, error) {
		path := filepath.Join(t.TempDir(), "users.yaml")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			return "", err
		}
		if err := ChangeUsers(path, func(d *users.Directory) (*users.Directory, error) { return d, nil }); err != nil {
			return "", err
		}
		data, err := os.ReadFile(path)
		return string(data), err
	}
	checkSpellings(t, rewrite, `
unlisted: «refuse|REFUSE»
users:
- {name: «"1001"|1001», certificate: CN=Ann, rights: «read|Read», admin: «view|VIEW»}
teams:
- name: shop
  read: «[ORDERS]|ORDERS» # a comment
  create_groups: «true|"true"»
`)
}

func TestAmbiguousSpellingsAreRefused(t *testing.T) {
	for _, line := range []string{
		`  queues: "010"`, `  queues: 1.000`, `  queues: "1,000"`, `  queues: 4.5`, `  queues: ""`, `  view: ""`, `  flush: true`,
		`  aliases: a,b`, `  aliases: -a`, `  aliases: "[a]"`, `  aliases: all`,
		`witnesses: 2`, `witnesses: "2"`, `witnesses: none`, `witnesses: off`, `users_file: false`,
		`broker: {nodes: [us-east-1, us-east-2], witness: 1}`,
	} {
		if _, err := Parse([]byte(oneLog + line)); err == nil {
			t.Errorf("%s is accepted", line)
		}
	}
}
