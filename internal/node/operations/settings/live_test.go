package settings

import (
	"net/netip"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"geomq/configs"
	"geomq/geo"
)

// Each option is in exactly one row of the reload table, and behaves accordingly.
func TestReferenceListsReloadableOptions(t *testing.T) {
	text, err := os.ReadFile("../../../../docs/reference.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := map[string][]string{}
	for _, counts := range []string{"reload", "restart"} {
		row := regexp.MustCompile(`(?m)^\| ` + counts + ` \|.*$`).FindString(string(text))
		for _, name := range regexp.MustCompile("`[^`]+`").FindAllString(row, -1) {
			rows[counts] = append(rows[counts], strings.Trim(name, "`"))
		}
	}
	covers := func(row, path string) bool {
		return slices.ContainsFunc(rows[row], func(name string) bool { return path == name || strings.HasPrefix(path, name+".") })
	}
	for _, field := range configs.Reference() {
		atOnce, later := covers("reload", field.Path), covers("restart", field.Path)
		if atOnce == later {
			t.Errorf("docs/reference.md must say in exactly one row whether %s takes effect on reload or on restart", field.Path)
			continue
		}
		if field.Path == "gossip.key_file" { // replaced by the key when the file is loaded
			continue
		}
		if strings.HasPrefix(field.Path, "rocketmq.") { // see TestRocketMQSettingsReload
			continue
		}
		running, file := example(), example()
		if strings.HasPrefix(field.Path, "logs[].confirm.") { // its fields are valid only together, and with enough regions
			running, file = confirmedExample(), confirmedExample()
		}
		mutate(t, reflect.ValueOf(file).Elem(), field.Path)
		changed := running.Changes(file)
		if len(changed) == 0 {
			t.Fatalf("%s has not changed", field.Path)
		}
		if taken := len(reloadable(running, file).Changes(file)) == 0; taken != atOnce {
			t.Errorf("%s takes effect on reload: %v; docs/reference.md says %v", field.Path, taken, atOnce)
		}
	}
}

func TestRocketMQSettingsReload(t *testing.T) {
	running, file := example(), example()
	running.Listen.RocketMQ, running.TLS = "10.0.0.1:9876", configs.TLS{Cert: "c", Key: "k", CA: "a"}
	running.RocketMQ.AccessKeys = []configs.AccessKey{{Key: "old", Secret: "s"}}
	if next := reloadable(running, file); len(next.RocketMQ.AccessKeys) != 1 {
		t.Error("a file without the listener removed the last key while the listener is still open")
	}
	file.RocketMQ.AccessKeys = []configs.AccessKey{{Key: "new", Secret: "s"}}
	file.RocketMQ.Networks = map[geo.Region][]netip.Prefix{"eu-west": {netip.MustParsePrefix("10.2.0.0/16")}}
	if next := reloadable(running, file); !reflect.DeepEqual(next.RocketMQ, file.RocketMQ) {
		t.Errorf("got %v, want %v", next.RocketMQ, file.RocketMQ)
	}
}

func example() *configs.Config {
	c := configs.Defaults()
	c.Region, c.Regions, c.Data = "us-east", []geo.Region{"us-east", "eu-west"}, "data"
	c.Gossip.Key = "MDEyMzQ1Njc4OWFiY2RlZg=="
	c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}}
	c.FillDefaults()
	return &c
}

func confirmedExample() *configs.Config {
	c := example()
	c.Regions = append(c.Regions, "ap-south")
	c.Logs[0].Regions = c.Regions
	c.Logs[0].Confirm = configs.Confirm{Regions: 1}
	c.FillDefaults()
	return c
}

// mutate changes a field. Values that name regions must be valid.
func mutate(t *testing.T, in reflect.Value, path string) {
	t.Helper()
	name, rest, _ := strings.Cut(path, ".")
	list := strings.HasSuffix(name, "[]")
	if name == "compress" { // its field is negated
		name = "uncompressed"
	}
	for _, f := range reflect.VisibleFields(in.Type()) {
		if snake(strings.Replace(f.Name, "RocketMQ", "Rocketmq", 1)) != strings.TrimSuffix(name, "[]") {
			continue
		}
		at := in.FieldByIndex(f.Index)
		if list {
			at = at.Index(0)
		}
		if rest != "" {
			mutate(t, at, rest)
			return
		}
		switch v := at.Interface().(type) {
		case []geo.Region:
			at.Set(reflect.ValueOf([]geo.Region{"eu-west"}))
		case map[geo.Region]string:
			at.Set(reflect.ValueOf(map[geo.Region]string{"eu-west": "127.0.0.1:4333"}))
		case []string:
			at.Set(reflect.ValueOf(append(v, "127.0.0.1:7999")))
		case []configs.GossipKey:
			at.Set(reflect.ValueOf([]configs.GossipKey{"ZmVkY2JhOTg3NjU0MzIxMA=="}))
		case []geo.Topic:
			at.Set(reflect.ValueOf([]geo.Topic{"others.>"}))
		case []configs.Alias:
			at.Set(reflect.ValueOf([]configs.Alias{{Name: "orders"}}))
		case configs.Action:
			at.Set(reflect.ValueOf(configs.ActionRefuse))
		case configs.Fallback:
			at.Set(reflect.ValueOf(configs.FallbackAsync))
		case bool:
			at.SetBool(!v)
		case time.Duration:
			at.SetInt(int64(v + 30*time.Second))
		default:
			if at.Kind() == reflect.String {
				at.SetString(at.String() + "x")
			} else {
				at.SetInt(at.Int() + 1)
			}
		}
		return
	}
	t.Fatalf("there is no field %s", path)
}

func snake(name string) string {
	var b strings.Builder
	for i, r := range name {
		if i > 0 && unicode.IsUpper(r) && unicode.IsLower(rune(name[i-1])) {
			b.WriteByte('_')
		}
		b.WriteRune(unicode.ToLower(r))
	}
	return b.String()
}

// A new log that depends on other changes waits for a restart, without blocking other new logs.
func TestNewLogWithDependenciesNeedsRestart(t *testing.T) {
	for name, c := range map[string]struct {
		log    configs.Log
		change func(*configs.Config)
	}{
		"needs a new region":         {configs.Log{Topics: []geo.Topic{"more.>"}, Regions: []geo.Region{"tokyo"}}, func(c *configs.Config) { c.Regions = append(c.Regions, "tokyo") }},
		"needs another log's topics": {configs.Log{Topics: []geo.Topic{"orders.>"}}, func(c *configs.Config) { c.Logs[0].Topics = []geo.Topic{"old.>"} }},
	} {
		running, file := example(), example()
		for i := range file.Logs { // the new logs are the first with flush: sync
			running.Logs[i].Flush = configs.FlushAsync
			file.Logs[i].Flush = configs.FlushAsync
		}
		c.change(file)
		c.log.Name = "MORE"
		file.Logs = append(file.Logs, c.log, configs.Log{Name: "LAST", Topics: []geo.Topic{"last.>"}, Regions: []geo.Region{"us-east"}})
		file.FillDefaults()
		if problems := file.Validate(); len(problems) > 0 {
			t.Fatal(name, problems)
		}
		next := reloadable(running, file)
		if pending := next.Changes(file); !slices.Contains(pending, "logs[MORE]") || slices.Contains(pending, "logs[LAST]") {
			t.Errorf("%s: a restart is needed for %v", name, pending)
		}
	}
}
