package drops

// In operator mode a permission has no file and line. One of these stands in their place. They are sent to other
// servers. [I-10]
const (
	RuleInUserJWT         = "the user's JWT"
	RuleInScope           = "the scope of the user's signing key"
	RuleInAccountDefaults = "the account's default permissions"
)

// IsRuleInJWT reports whether rule is one of those.
func IsRuleInJWT(rule string) bool {
	return rule == RuleInUserJWT || rule == RuleInScope || rule == RuleInAccountDefaults
}
