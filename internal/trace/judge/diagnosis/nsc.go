package diagnosis

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// narrowDenyEntry follows a remedy that allows a subject, because a deny entry overrides the allow list.
const narrowDenyEntry = " If a deny entry covers it, narrow that entry."

// allowPublishing returns the remedy for a subject to which the client of d may not publish.
func allowPublishing(d *Drop) string {
	subj := plain(d.Subject)
	jwt := drops.FindJWT(d.Rule)
	if jwt == nil {
		return fmt.Sprintf("Allow %s in the publish permissions of the client's user.", subj) + narrowDenyEntry
	}
	// A first entry in an allow list would deny all other subjects, unless a response permission has done so already.
	return fmt.Sprintf("Allow %s in %s. If there is an allow list or a response permission: %s --allow-pub '%s'; "+
		"for an entry that denies it: %[3]s --rm ENTRY, which removes it from the subscribe permissions too. Then %[5]s.",
		subj, d.Rule, jwt.NSCEdit, strings.ReplaceAll(subj, "'", `'\''`), choose(jwt.IsUsers, "give the client new credentials", "run nsc push"))
}
