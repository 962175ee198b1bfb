package assess

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
)

const (
	// rolloutGracePeriod is how long after a node loads its configuration a difference is assumed to be part of a
	// rollout.
	rolloutGracePeriod = 2 * time.Minute
	// maxDifferences limits the differences that are reported individually. The JSON has all settings.
	maxDifferences = 12
)

// settingValues groups nodes by their value for one setting.
type settingValues struct {
	api.Setting

	values []settingValue
}

type settingValue struct {
	value string
	by    []*api.Configuration
}

func (s *settingValues) add(value string, by *api.Configuration) {
	at := slices.IndexFunc(s.values, func(v settingValue) bool { return v.value == value })
	if at < 0 {
		s.values, at = append(s.values, settingValue{value: value}), len(s.values)
	}
	s.values[at].by = append(s.values[at].by, by)
}

// collectSettings collects the nodes' values for each setting.
func collectSettings(s *api.Status) (all []*settingValues) {
	type key struct {
		field  string
		region geo.Region
	}
	known := map[key]*settingValues{}
	for i := range s.Configurations {
		c := &s.Configurations[i]
		for _, setting := range c.Settings {
			k := key{field: setting.Field}
			if setting.Regional {
				k.region = c.Region
			}
			if known[k] == nil {
				known[k] = &settingValues{Setting: setting}
				all = append(all, known[k])
			}
			known[k].add(setting.Value, c)
		}
	}
	for _, v := range all {
		if log, ok := strings.CutSuffix(v.Field, "].regions"); ok {
			all = append(all, logPresence(s, log+"]", v))
		}
	}
	return all
}

// logPresence returns the nodes that configure a log, and those that omit it although other nodes assign it to their
// region.
func logPresence(s *api.Status, log string, regions *settingValues) *settingValues {
	found := &settingValues{Setting: api.Setting{Field: log}}
	for i := range s.Configurations {
		c := &s.Configurations[i]
		given := slices.ContainsFunc(regions.values, func(v settingValue) bool {
			return v.value == "all" || slices.Contains(strings.Split(strings.Trim(v.value, "[]"), ", "), string(c.Region))
		})
		switch {
		case slices.ContainsFunc(regions.values, func(v settingValue) bool { return slices.Contains(v.by, c) }):
			found.add("named", c)
		case given && len(c.Settings) > 0 && !api.IsWitness(s, c.Region):
			found.add("missing", c)
		}
	}
	return found
}

// configurationProblems reports the settings on which nodes disagree.
func configurationProblems(s *api.Status) (all []api.Problem) {
	for _, field := range collectSettings(s) {
		if len(field.values) > 1 {
			all = append(all, field.problem())
		}
	}
	if more := len(all) - maxDifferences; more > 1 {
		last := all[maxDifferences]
		last.Grave = slices.ContainsFunc(all[maxDifferences:], func(p api.Problem) bool { return p.Grave })
		last.Text = fmt.Sprintf("node configurations differ in %d more fields: compare the files", more)
		all = append(all[:maxDifferences:maxDifferences], last)
	}
	return all
}

// problem describes which nodes have which value. It is attributed to the region of the minority.
func (s *settingValues) problem() api.Problem {
	slices.SortStableFunc(s.values, func(a, b settingValue) int { return len(b.by) - len(a.by) })
	var parts []string
	youngest := s.values[0].by[0]
	for _, v := range s.values {
		parts = append(parts, fmt.Sprintf("%s in %s", v.value, api.JoinNames(s.locations(v))))
		for _, c := range v.by {
			if c.AgeSeconds < youngest.AgeSeconds {
				youngest = c
			}
		}
	}
	age := time.Duration(youngest.AgeSeconds * float64(time.Second))
	remedy := "use the same value in all files, then reload or restart the changed nodes one at a time"
	switch {
	case s.Free:
		remedy = "unless this is intended, " + remedy
	case age < rolloutGracePeriod:
		remedy = fmt.Sprintf("this is normal during a rollout (%s/%s changed %s ago), otherwise %s", youngest.Region, youngest.Node, api.FormatAge(age), remedy)
	}
	return api.Problem{
		Kind: api.ProblemConfiguration, Region: s.values[len(s.values)-1].by[0].Region, Grave: !s.Free && age >= rolloutGracePeriod,
		Text: fmt.Sprintf("node configurations differ in %s: %s; %s", s.Field, strings.Join(parts, ", "), remedy),
	}
}

// locations lists where v is set: a region if all its nodes agree, and otherwise single nodes.
func (s *settingValues) locations(v settingValue) (locations []string) {
	for _, c := range v.by {
		location := string(c.Region)
		if slices.ContainsFunc(s.values, func(other settingValue) bool {
			return other.value != v.value && slices.ContainsFunc(other.by, func(d *api.Configuration) bool { return d.Region == c.Region })
		}) {
			location = fmt.Sprintf("%s/%s", c.Region, c.Node)
		}
		if !slices.Contains(locations, location) {
			locations = append(locations, location)
		}
	}
	return locations
}
