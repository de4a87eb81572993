package conf

import "github.com/midge-nats/midge/internal/pubsub/subject"

// accountEntry holds an account that is being decoded, together with its users.
type accountEntry struct {
	*Account
	users    []*User
	nkeys    []*NkeyUser
	usersPos position // position of the users list in the file
}

var accountFields optionDecoders[accountEntry]

func init() {
	type A = accountEntry
	accountFields = optionDecoders[A]{
		"nkey": func(d *decoder, a *A, f *field) {
			if v, ok := typedValue[string](d, f); ok {
				if !validAccountKey(v) {
					d.fail(f.Pos, "Not a valid public nkey for an account: %q", v)
				}
				a.Nkey = v
			}
		},
		"users": func(d *decoder, a *A, f *field) {
			a.usersPos = f.Pos
			a.users, a.nkeys = d.decodeUserList(f, a.Account)
		},
		"default_permissions": func(d *decoder, a *A, f *field) { a.DefaultPermissions = d.decodePermissions(f) },
		"imports":             func(d *decoder, a *A, f *field) { a.Imports = d.decodeImports(f) },
		"exports":             func(d *decoder, a *A, f *field) { a.Exports = d.decodeExports(f) },
		"jetstream":           func(d *decoder, a *A, f *field) { a.JetStream = d.decodeAccountJetStream(f) },
		"mappings":            func(d *decoder, a *A, f *field) { a.Mappings = d.decodeMappings(f) },
		"limits":              func(d *decoder, a *A, f *field) { a.Limits = d.decodeAccountLimits(f) },
		"msg_trace":           func(d *decoder, a *A, f *field) { d.decodeMsgTrace(a.Account, f) },
	}
	accountFields.addAliases("mappings", "maps")
	accountFields.addAliases("msg_trace", "trace_dest")
}

// GlobalAccount is the name of the default account. The name is reserved: a configuration must not define an account
// with it.
const GlobalAccount = "$G"

// decodeAccounts decodes the accounts option, which is either a list of account names or a map from names to account
// settings.
func decodeAccounts(d *decoder, o *Options, f *field) {
	d.accountsPos = f.Pos
	before := len(d.problems)
	defer func() { d.accountsHaveErrors = len(d.problems) > before }()
	switch v := f.Node.Value.(type) {
	case []*node:
		for _, w := range d.stringsWithPos(f) {
			d.addAccount(o, w.pos, w.text)
		}
	case *tree:
		for _, e := range v.EffectiveFields() {
			t, ok := e.Node.Value.(*tree)
			if !ok {
				if !e.UsedAsVariable {
					d.fail(e.Pos, "Expected map entries for accounts")
				}
				continue
			}
			a := d.addAccount(o, e.Pos, e.Key)
			if a == nil {
				continue
			}
			entry := &accountEntry{Account: a}
			decodeBlock(d, accountFields, entry, t, unknownField)
			applyDefaultPermissions(entry.users, entry.nkeys, a.DefaultPermissions)
			d.refuseDuplicateUsers(entry.usersPos, entry.users, entry.nkeys)
			if len(entry.users)+len(entry.nkeys) > 0 && d.accountUsersPos.Line == 0 {
				d.accountUsersPos = entry.usersPos
			}
			o.Users = append(o.Users, entry.users...)
			o.Nkeys = append(o.Nkeys, entry.nkeys...)
		}
	default:
		d.fail(f.Pos, "Expected accounts to be a map or an array, got %s", typeName(v))
	}
}

func (d *decoder) addAccount(o *Options, at position, name string) *Account {
	switch {
	case name == GlobalAccount:
		d.fail(at, "%q is a Reserved Account", name)
		return nil
	case d.accountNames[name]:
		d.fail(at, "Duplicate Account Entry: %s", name)
		return nil
	}
	if d.accountNames == nil {
		d.accountNames = make(map[string]bool)
	}
	d.accountNames[name] = true
	a := &Account{Name: name, Pos: Pos(at)}
	o.Accounts = append(o.Accounts, a)
	return a
}

var accountLimitFields optionDecoders[AccountLimits]

func init() {
	type L = AccountLimits
	accountLimitFields = optionDecoders[L]{
		"max_connections":   intOption(func(l *L) *int { return &l.MaxConn }),
		"max_subscriptions": intOption(func(l *L) *int { return &l.MaxSubs }),
		"max_payload":       intOption(func(l *L) *int64 { return &l.MaxPayload }),
		"max_leafnodes":     intOption(func(l *L) *int { return &l.MaxLeafs }),
	}
	accountLimitFields.addAliases("max_connections", "max_conn")
	accountLimitFields.addAliases("max_subscriptions", "max_subs")
	accountLimitFields.addAliases("max_payload", "max_pay")
	accountLimitFields.addAliases("max_leafnodes", "max_leafs")
}

// decodeAccountLimits decodes an account's limits block. Limits that the block omits are unlimited.
func (d *decoder) decodeAccountLimits(f *field) *AccountLimits {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "Expected account limits to be a map/struct, got %v", f.Node.PlainValue())
		return nil
	}
	l := &AccountLimits{MaxConn: -1, MaxLeafs: -1, MaxSubs: -1, MaxPayload: -1}
	decodeBlock(d, accountLimitFields, l, t, unknownLimitsKey)
	return l
}

// maxTraceSampling is both the default and the maximum sampling percentage for an account's message traces.
const maxTraceSampling = 100

// decodeMsgTrace decodes an account's trace destination, sampling and view. [T-12] [D-2]
func (d *decoder) decodeMsgTrace(a *Account, f *field) {
	switch v := f.Node.Value.(type) {
	case string:
		d.setTraceDest(a, f, v)
		a.TraceSampling = maxTraceSampling
	case *tree:
		sampled := false
		decodeBlock(d, optionDecoders[Account]{
			"dest": func(d *decoder, a *Account, f *field) {
				if s, ok := f.Node.Value.(string); ok {
					d.setTraceDest(a, f, s)
				} else {
					d.fail(f.Pos, "Field %q should be a string, got %s", f.Key, typeName(f.Node.Value))
				}
			},
			"sampling": func(d *decoder, a *Account, f *field) {
				sampled = true
				a.TraceSampling = d.decodeTraceSampling(f)
			},
			"view": func(d *decoder, a *Account, f *field) { a.TraceView, a.TraceViewPos = d.decodeTraceView(f), Pos(f.Pos) },
		}, a, v, unknownMsgTraceKey)
		switch {
		case a.TraceDest == "" && sampled:
			d.warn(f.Pos, "Trace destination sampling ignored since no destination was set")
			a.TraceSampling = 0
		case a.TraceDest != "" && !sampled:
			a.TraceSampling = maxTraceSampling
		}
	default:
		d.fail(f.Pos, "Expected account message trace %q to be a string or a map/struct, got %s", f.Key, typeName(v))
	}
}

// setTraceDest sets the trace destination of the account, or reports an error if dest is not a literal subject.
func (d *decoder) setTraceDest(a *Account, f *field, dest string) {
	if !subject.ValidLiteral(dest) {
		d.fail(f.Pos, "Trace destination %q is not valid", dest)
		return
	}
	a.TraceDest = dest
}

func (d *decoder) decodeTraceSampling(f *field) int {
	var n int64
	switch v := f.Node.Value.(type) {
	case int64:
		n = v
	case string:
		p, err := parsePercent(v)
		if err != nil {
			d.fail(f.Pos, "Invalid trace destination sampling value %q", v)
			return 0
		}
		n = int64(p)
	default:
		d.fail(f.Pos, "Trace destination sampling field %q should be an integer or a percentage, got %s", f.Key, typeName(v))
		return 0
	}
	if n <= 0 || n > maxTraceSampling {
		// The typo "Ttrace" is deliberate: it matches nats-server's error text.
		d.fail(f.Pos, "Ttrace destination sampling value %d is invalid, needs to be [1..100]", n)
		return 0
	}
	return int(n)
}

// decodeAccountJetStream decodes an account's JetStream limits. It returns nil if JetStream is disabled for the
// account.
func (d *decoder) decodeAccountJetStream(f *field) *JetStreamLimits {
	l := &JetStreamLimits{MaxMemory: -1, MaxStore: -1, MaxStreams: -1, MaxConsumers: -1, MaxAckPending: -1, MemoryMaxStreamBytes: -1, StoreMaxStreamBytes: -1}
	switch v := f.Node.Value.(type) {
	case bool:
		if !v {
			return nil
		}
	case string:
		switch v {
		case "enabled", "enable":
		case "disabled", "disable":
			return nil
		default:
			d.fail(f.Pos, "Expected 'enabled' or 'disabled' for string value, got '%s'", v)
		}
	case *tree:
		decodeBlock(d, accountJSLimitFields, l, v, unknownField)
	default:
		d.fail(f.Pos, "Expected map, bool or string to define JetStream, got %s", typeName(v))
	}
	return l
}

var accountJSLimitFields optionDecoders[JetStreamLimits]

func init() {
	type L = JetStreamLimits
	accountJSLimitFields = optionDecoders[L]{
		"max_memory":              sizeOption(func(l *L) *int64 { return &l.MaxMemory }),
		"max_store":               sizeOption(func(l *L) *int64 { return &l.MaxStore }),
		"max_streams":             intOption(func(l *L) *int { return &l.MaxStreams }),
		"max_consumers":           intOption(func(l *L) *int { return &l.MaxConsumers }),
		"max_bytes_required":      boolOption(func(l *L) *bool { return &l.MaxBytesRequired }),
		"memory_max_stream_bytes": sizeOption(func(l *L) *int64 { return &l.MemoryMaxStreamBytes }),
		"store_max_stream_bytes":  sizeOption(func(l *L) *int64 { return &l.StoreMaxStreamBytes }),
		"max_ack_pending":         intOption(func(l *L) *int { return &l.MaxAckPending }),
		"cluster_traffic": withNoEffectNote(stringOption(func(l *L) *string { return &l.ClusterTraffic }),
			"replication always uses the system account"),
	}
	accountJSLimitFields.addAliases("max_memory", "max_mem", "mem", "memory")
	accountJSLimitFields.addAliases("max_store", "max_file", "max_disk", "store", "disk")
	accountJSLimitFields.addAliases("max_streams", "streams")
	accountJSLimitFields.addAliases("max_consumers", "consumers")
	accountJSLimitFields.addAliases("max_bytes_required", "max_stream_bytes", "max_bytes")
	accountJSLimitFields.addAliases("memory_max_stream_bytes", "mem_max_stream_bytes", "memory_stream_bytes")
	accountJSLimitFields.addAliases("store_max_stream_bytes", "disk_max_stream_bytes", "disk_stream_bytes")
}
