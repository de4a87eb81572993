package reconcile

import (
	"cmp"
	"slices"
	"strings"
)

// Member is a member of a stream's group.
type Member struct {
	Server  string
	Learner bool
}

// DescribeMembershipDiff describes how the members of a Raft group differ from the assigned servers, or returns "" if
// they match. For each server whose replica is missing or incomplete, it calls obstacle, which returns why the server
// cannot open the replica, or "" if that is not known.
func DescribeMembershipDiff(assigned []string, members []Member, obstacle func(server string) string) string {
	var list []string
	for _, server := range assigned {
		switch {
		case slices.Contains(members, Member{server, true}):
			list = append(list, server+": "+cmp.Or(obstacle(server), "its replica is catching up"))
		case !slices.Contains(members, Member{server, false}):
			list = append(list, server+": "+cmp.Or(obstacle(server), "its replica has not been added yet"))
		}
	}
	for _, m := range members {
		if !slices.Contains(assigned, m.Server) {
			list = append(list, m.Server+": its replica has not been removed yet")
		}
	}
	return strings.Join(list, "; ")
}
