package status

import (
	"geomq/broker"
	"geomq/configs"
	"geomq/geo/users"
	"geomq/internal/admin/api"
)

// Unlisted returns the clients that connected without being in the users file.
func Unlisted(cfg *configs.Config, b *broker.Broker, listed *users.Directory) []api.Unlisted {
	all := api.Unlisted{Region: cfg.Region, Node: cfg.Node, Refuses: listed.RefusesUnlisted(), Came: []api.UnlistedClient{}, Refused: []api.UnlistedClient{}}
	all.Harmless = !listed.RefusesUnlisted() && !listed.LimitsApplications()
	if !all.Harmless { // otherwise every client is unrestricted
		all.Unrestricted = listed.Unrestricted()
	}
	for _, v := range b.UnlistedClients() {
		client := api.UnlistedClient{Address: v.Address, Client: v.Client, User: v.User, Certificate: v.Certificate, Reason: v.Refused, Last: v.Last}
		if v.Refused == "" {
			all.Came = append(all.Came, client)
		} else {
			all.Refused = append(all.Refused, client)
		}
	}
	return []api.Unlisted{all}
}
