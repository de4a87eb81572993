package reference_test

func linkDifferences() []difference {
	return []difference{{
		"A leafnode publishes under `_R_.` without the permission",
		"Delivers it to all subscribers", "Delivers it only to the service import that awaits it",
		"Stricter. The leafnode may respond to requests, but not write to anybody else.",
		[]*pattern{{scenario: "raw/leaf-(allow|responses|read-only)", row: ".* sends", natsServer: `_R_\.x\.y`, midge: "nothing"}},
	}, {
		"A leafnode's user has `allow_responses`",
		"Lets no response cross, and closes the link at a denied message", "Lets responses cross, and drops a denied message",
		"The leafnode has proved its identity, and gets what its permissions say.",
		[]*pattern{{scenario: "raw/leaf-responses", row: ".* sends", natsServer: "nothing, closed", midge: "nothing"}},
	}, {
		"A remote has `hub: true`, and the other side announces a subscription that the remote denies",
		"Closes the link", "Ignores the subscription",
		"The other side cannot know of the denial, and no denied message crosses.",
		[]*pattern{{scenario: "leaf/reversed-remote-deny-to-hub", row: "link", natsServer: closed, midge: stays}},
	}, {
		"A wildcard subscription on either side of a leafnode is permitted in part: `>` with the allow list `*.a`, or `*.a` with `pub.*`",
		"Gets nothing", "Gets the allowed subjects",
		"The leafnode has proved its identity, and each message is checked against its permissions.",
		[]*pattern{
			{scenario: "leaf/allow-overlaps", column: ">", natsServer: "nothing", midge: `pub\.a secret\.a`},
			{scenario: "leaf/allow-crosses", natsServer: "nothing", midge: `pub\.a`},
		},
	}, {
		"A wildcard subscription matches a subject that the cluster's `import` permission denies",
		"Gets it from other servers", "Does not get it",
		"Stricter. A denied subject does not cross the route.",
		[]*pattern{
			{scenario: "route/import-deny", row: "a to b back", natsServer: "(other )?pub.a pub.secret secret.a", midge: "(other )?pub.a"},
			{
				scenario: "route/permissions-and-leaf", row: "b to edge there", natsServer: "(other )?pub.a pub.secret secret.a",
				midge: "(other )?pub.a pub.secret",
			},
		},
	}, {
		"A leafnode subscribes with a queue group that its permissions name",
		"Closes the link", "Ignores the subscription",
		"Nothing is delivered on either server.",
		[]*pattern{{scenario: "raw/leaf-queue", row: ".* receives", column: `pub\.a q 1`, natsServer: closed, midge: "nothing"}},
	}, {
		"A leafnode has the JetStream domain of its hub, with `extension_hint: will_extend`",
		"Joins the hub's meta group", "Does not start",
		"Stricter. A leafnode would have a vote on all accounts' streams. Give it a domain of its own.",
		[]*pattern{onlyNATSServerStarts("domain/extended")},
	}, {
		"A request to JetStream's API in the system account, over a leafnode of that account",
		"Forwards it", "Does not forward it",
		"Stricter. Each domain is administered through its own servers.",
		[]*pattern{{
			scenario: `domain/(.*,system|extended\+.*)`, row: "sys .*", column: `\$(JS\.(.\.)?API|KV)\..*`, natsServer: "crosses", midge: "stops",
		}},
	}}
}

func permissionDifferences() []difference {
	return []difference{{
		"An MQTT device subscribes to `a/#`, and may subscribe to `a.>` but not to `a`",
		"Refuses the filter", "Grants it, and withholds `a`",
		"The device has proved its identity, and gets only what its permissions say.",
		[]*pattern{{scenario: "device/parent-topic", column: "a/#", natsServer: "denied", midge: "permitted"}},
	}, {
		"An account has `default_permissions`, and only a callout gives it users",
		"Starts, and applies them to nobody", "Does not start",
		"Stricter. The configuration promises a protection that it would not give. Let the service set the permissions.",
		[]*pattern{onlyNATSServerStarts("limit/default-permissions-of-callout")},
	}, {
		"The server's `max_control_line` is negative, or its `max_subscriptions` is below -1",
		"Closes every client", "Takes the default",
		"The value is a mistake, and no way to refuse clients. They prove their identity as usual.",
		[]*pattern{{scenario: "limit/(max_control_line=-.|max_subscriptions=-2)", row: "client", natsServer: refused, midge: stays}},
	}, {
		"The storage limits of a standalone server's accounts add up to more than it has",
		"Does not start", "Starts with a warning",
		"The store must still open. No account gets more than its limit, but one can find the server full.",
		[]*pattern{{scenario: "limit/storage-exceeded", natsServer: doesNotStart, midge: starts}},
	}, {
		"A scope has a template in the queue group of an entry",
		"Allows nothing", "Expands it",
		"The user has proved its identity, and gets what the scope says.",
		[]*pattern{{scenario: "jwt/template-tag-as-queue", row: `team:[q*>]`, column: `SUB v1\.a v1\..`, natsServer: "denied", midge: "permitted"}},
	}, {
		"A subject is exported twice, once to a list of accounts and once with a token position",
		"The later export decides", "Either one authorizes an import",
		"The exporter's configuration names each importer.",
		[]*pattern{{scenario: "export/.*-twice-list-and-position", natsServer: doesNotStart, midge: starts}},
	}, {
		"What a subscriber to `>` in the system account hears of JetStream",
		"All accounts' requests to the API, and their responses", "Neither",
		"Stricter. They belong to the accounts.",
		[]*pattern{{scenario: "hearing/.*", row: "system account", column: `\$JS\.API\..*|_R_\.>`, natsServer: "heard", midge: absent}},
	}, {
		"The `DISCONNECT` event for a sentinel whose login the callout refuses",
		"Names the callout's account", "Names the global account",
		"The client has never joined an account. Only the system account gets the event.",
		[]*pattern{
			{scenario: "hearing/operator", row: "system account", column: `\$SYS\.ACCOUNT\.AUTH\.DISCONNECT`, natsServer: "heard", midge: absent},
			{scenario: "hearing/operator", row: "system account", column: `\$SYS\.ACCOUNT\.\$G\.DISCONNECT`, natsServer: absent, midge: "heard"},
		},
	}, {
		"A login is refused, on a server without a callout",
		"Publishes an event in the global account too", "Publishes it only in the system account",
		"Stricter. The event names other accounts' users.",
		[]*pattern{{scenario: "hearing/users", row: "global account", column: `\$SYS\.ACCOUNT\.CLIENT\.AUTH\.ERR`, natsServer: "heard", midge: absent}},
	}}
}

func changeDifferences() []difference {
	const keepsRights = "stays, receives pub.a secret.a, sends secret.a"
	return []difference{{
		"A reload or a new account JWT removes, moves or restricts a leafnode's user",
		"The link keeps its rights", "Restricts the open link, or closes it if the user may not log in to its account",
		"Stricter. Rights that were withdrawn end at once.",
		[]*pattern{
			{scenario: "reload/(user-removed|password|moved|type|proxy-required)", row: "leaf", natsServer: keepsRights, midge: closed},
			{scenario: "reload/narrowed", row: "leaf", natsServer: keepsRights, midge: "stays, receives pub.a, sends nothing"},
			{
				scenario: "update/full-defaults", row: "leaf", natsServer: "stays, receives pub.a secret.a, sends nothing",
				midge: "stays, receives pub.a, sends nothing",
			},
		},
	}, {
		"A reload changes `leafnodes.authorization`, or a remote's `deny_imports` or `deny_exports`",
		"Refuses the reload", "Applies it",
		"Stricter. Rights that were withdrawn end without a restart.",
		[]*pattern{
			{scenario: "reload/own-(block|users-password)|leaf/reload-remote", row: "reload", natsServer: "false", midge: "true"},
			{scenario: "reload/own-(block|users-password)", row: "leaf", natsServer: "in A|" + keepsRights, midge: "refused|closed"},
			{scenario: "leaf/reload-remote", row: ".* there", natsServer: "(other )?pub.a pub.secret secret.a", midge: "(other )?pub.a secret.a"},
			{scenario: "leaf/reload-remote", row: ".* back", natsServer: "(other )?pub.a pub.secret secret.a", midge: "(other )?pub.a pub.secret"},
		},
	}, {
		"A reload adds `auth_callout`",
		"Refuses the reload", "Applies it, and closes the clients that the callout has not admitted",
		"Stricter. The callout takes effect without a restart.",
		[]*pattern{{scenario: "reload/callout-added", natsServer: "false|stays", midge: "true|closed"}},
	}, {
		"A reload removes `default_sentinel`",
		"Keeps its clients", "Closes them",
		"Stricter. Rights that were withdrawn end at once.",
		[]*pattern{{scenario: "reload/default-sentinel", row: "client", natsServer: stays, midge: closed}},
	}, {
		"A reload changes users beside a callout",
		"Closes the clients that the callout has admitted", "Keeps them",
		"They have proved their identity to the service, and keep only what it has issued.",
		[]*pattern{{scenario: "reload/callout-users", row: "client", natsServer: closed, midge: stays}},
	}, {
		"An account's limit of connections becomes 0",
		"Closes its leafnodes, which may log in again", "Keeps them",
		"Leafnodes have a limit of their own on both servers.",
		[]*pattern{{scenario: "update/full-no-clients", row: "leaf", natsServer: closed, midge: stays}},
	}, {
		"The scope of a signing key is narrowed",
		"Closes its clients, which reconnect with the narrower rights", "Narrows the rights of open connections",
		"The rights are the same afterwards.",
		[]*pattern{{scenario: "update/full-scope-narrowed", row: "client|leaf", natsServer: closed, midge: "stays, receives pub.a(, sends secret.a)?"}},
	}, {
		"The user of an MQTT device expires, or a reload removes it",
		"Publishes its will", "Drops its will",
		"Stricter. A will is published only if its user still has the right.",
		[]*pattern{{scenario: "jwt/user-ends|device/user-removed", column: "will", natsServer: "published", midge: "dropped"}},
	}}
}
