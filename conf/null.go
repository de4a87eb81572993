package conf

// A program that writes JSON puts null where it has no value. For most options, that selects the default. But the value
// may be a secret that nobody has set, so null is an error wherever the default would protect less. [C-30]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// protectingBlocks are the options that may not be null, and have nothing in them that may.
var protectingBlocks = strings.Fields(`authorization authentication users default_permissions permissions tls resolver_tls ocsp ocsp_cache
	resolver account_resolver accounts_resolver resolver_preload proxies proxy_protocol proxy`)

// protectingOptions are the other options that may not be null.
var protectingOptions = strings.Fields(`listen host net store_dir storedir store
	accounts account local account_token_position system_account system no_auth_user view
	operator operators root roots root_operator root_operators trusted_keys trusted
	resolver_pinned_accounts allowed_algorithms default_sentinel
	credentials creds nkey seed deny_imports deny_import deny_exports deny_export reject_unknown reject_unknown_cluster
	isolate isolate_leafnode_interest request_isolation
	same_origin allowed_origins allowed_origin allow_origins allow_origin origins origin
	key ek encryption_key prev_key prev_ek prev_encryption_key tpm`)

// removeNulls removes the options below n whose value is null, and reports those that may not be. name is the key of n.
func (d *decoder) removeNulls(name string, n *node, isProtecting bool) {
	switch v := n.Value.(type) {
	case conflang.Null:
		d.fail(n.Pos, `%s has null in the place of a value: give it one, or remove it; write the word as "null"`, name)
	case []*node:
		for _, element := range v {
			d.removeNulls(name, element, isProtecting)
		}
	case *tree:
		for _, f := range v.EffectiveFields() {
			key := strings.ToLower(f.Key)
			isInside := isProtecting || slices.Contains(protectingBlocks, key)
			_, isNull := f.Node.Value.(conflang.Null)
			if isNull && !isInside && !slices.Contains(protectingOptions, key) {
				v.Delete(f.Key)
			} else {
				d.removeNulls(f.Key, f.Node, isInside)
			}
		}
	}
}
