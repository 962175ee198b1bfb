package layout

import (
	"fmt"
	"slices"

	"geomq/configs"
)

// checkConfirm returns an error unless the deployment can have the option confirm that s asks for.
func checkConfirm(s Spec, regions int, existing []*configs.Config) error {
	if s.Confirm == 0 {
		return nil
	}
	if s.Confirm < 0 || s.Confirm >= regions {
		return invalid("--confirm %d: the number of other regions that can confirm a message is at most %d here, and witnesses do not count; choose from 0 to that, or add a region", s.Confirm, regions-1)
	}
	differs := func(l configs.Log) bool { return l.Confirm.Regions != s.Confirm }
	for _, c := range existing {
		if at := slices.IndexFunc(c.Logs, differs); at >= 0 {
			return invalid("--confirm %d: log %s does not have that in the existing files; set confirm: {regions: %[1]d} in each of them and reload the nodes, or leave the flag out", s.Confirm, c.Logs[at].Name)
		}
	}
	return nil
}

// confirmAdvice describes what logs that need so many confirmations do while a region is down.
func confirmAdvice(confirm, regions int) string {
	spare := regions - 1 - confirm
	if spare > 0 {
		return fmt.Sprintf("With --confirm %d, each publish takes a round trip to another region. The logs accept publishes while at least %d of the %d regions are connected.", confirm, confirm+1, regions)
	}
	return fmt.Sprintf("With --confirm %d and %d regions, the logs refuse all publishes while any region is down, even after a failover. "+
		"To continue without RPO 0, run geomq log admit then, or set confirm.fallback: async for each log now. Another region avoids that; a witness does not.", confirm, regions)
}
