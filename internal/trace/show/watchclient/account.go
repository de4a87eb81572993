package watchclient

// This file finds the account for a watch that names none.

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxSurveyedSubscriptions is the number of subscriptions that each server is asked to list.
const maxSurveyedSubscriptions = 4096

// Account is an account that a watch could be meant for.
type Account struct {
	ID   string // what --account takes
	Name string // differs from ID in operator mode
}

// FindAccounts returns the accounts that a watch of the pattern could be meant for, and what they have in common, as
// the object of "has". The system account is never among them. It returns none if the servers do not tell this user.
func FindAccounts(nc *nats.Conn, pattern string, timeout time.Duration) (accounts []Account, has string) {
	var system string
	type accountz struct {
		System string `json:"system_account"`
	}
	if !survey(nc, "$SYS.REQ.SERVER."+nc.ConnectedServerId()+".ACCOUNTZ", struct{}{}, timeout, func(_ string, z *accountz) bool {
		system = z.System
		return false
	}) {
		return nil, ""
	}
	names, has := findSubscribedAccounts(nc, pattern, timeout), "a subscriber, stream or import for the subject"
	delete(names, system)
	if len(names) != 1 {
		active := findActiveAccounts(nc, timeout)
		delete(active, system)
		if len(active) == 1 || len(names) == 0 {
			names, has = active, "clients"
		}
	}
	for _, id := range slices.Sorted(maps.Keys(names)) {
		accounts = append(accounts, Account{id, names[id]})
	}
	return accounts, has
}

// findSubscribedAccounts returns the names, by id, of the accounts with a subscription that overlaps the pattern. It
// returns none if a server has too many to list.
func findSubscribedAccounts(nc *nats.Conn, pattern string, timeout time.Duration) map[string]string {
	request := map[string]any{"subscriptions": true, "limit": maxSurveyedSubscriptions}
	if subject.ValidLiteral(pattern) {
		request["test"] = pattern
	}
	type subsz struct {
		Total int
		List  []struct {
			Account, Subject string
			Name             string `json:"account_tag"`
		} `json:"subscriptions_list"`
	}
	names := make(map[string]string)
	survey(nc, "$SYS.REQ.SERVER.PING.SUBSZ", request, timeout, func(_ string, z *subsz) bool {
		if z.Total > maxSurveyedSubscriptions {
			clear(names)
			return false
		}
		for _, s := range z.List {
			// Each account has subscriptions of the server, which a leading wildcard would match.
			isServers := (strings.HasPrefix(s.Subject, "$") || strings.HasPrefix(s.Subject, "_")) && s.Subject[0] != pattern[0]
			if !isServers && s.Account != "" && subject.Valid(s.Subject) && subject.Overlaps(s.Subject, pattern) {
				names[s.Account] = s.Name
			}
		}
		return true
	})
	return names
}

// findActiveAccounts returns the names, by id, of the accounts that have connections.
func findActiveAccounts(nc *nats.Conn, timeout time.Duration) map[string]string {
	type statz struct {
		Accounts []struct{ Acc, Name string } `json:"account_statz"`
	}
	names := make(map[string]string)
	survey(nc, "$SYS.REQ.ACCOUNT.PING.STATZ", struct{}{}, timeout, func(_ string, z *statz) bool {
		for _, a := range z.Accounts {
			names[a.Acc] = a.Name
		}
		return true
	})
	return names
}
