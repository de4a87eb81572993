package server

// This file lists the links that are down, for explanations, watches and the search for drops. [I-24]

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/transport/link"
)

// listGaps returns what an ordinary user may know of the outages. what precedes the peer of each.
func listGaps(what string, outages []link.Outage) (gaps []drops.Gap) {
	for _, o := range outages {
		gaps = append(gaps, drops.Gap{Server: what + o.Peer, IsDescribed: true, Why: o.Text, IsLinkDown: true, IsGone: o.IsGone(), Since: o.Since})
	}
	return gaps
}

// ListOutages implements system.Server.
func (m systemAdapter) ListOutages(accounts []string) (list []explain.Outage) {
	s := m.Server
	add := func(text string, o link.Outage, isConfigured bool) {
		text += ": " + o.Text
		if o.Detail != "" {
			text += " (" + o.Detail + ")"
		}
		list = append(list, explain.Outage{Server: s.Name(), Text: text, Remedy: o.Remedy, IsConfigured: isConfigured})
	}
	addAll := func(kind, format string, down, refused []link.Outage) {
		slices.SortFunc(down, func(a, b link.Outage) int { return cmp.Compare(a.Peer, b.Peer) })
		for _, o := range down {
			add("has no "+fmt.Sprintf(format, o.Peer), o, true)
		}
		for _, o := range refused {
			// Servers that dial each other refuse each other too.
			if !slices.ContainsFunc(down, func(d link.Outage) bool { return d.Cause == o.Cause }) {
				add(fmt.Sprintf("has refused a %s from %s within the last minute", kind, o.Peer), o, false)
			}
		}
	}
	if s.routes != nil {
		addAll("route", "route to %s", s.routes.UnreachableRoutes(), s.routes.ListRefusals())
	}
	if s.gateways != nil {
		addAll("gateway connection", "gateway connection to cluster %q", s.gateways.UnreachableClusters(), s.gateways.ListRefusals())
	}
	var hubs []link.Outage
	for _, account := range accounts {
		hubs = append(hubs, s.leafnodes.UnreachableHubs(account)...)
	}
	addAll("leafnode connection", "leafnode connection to the hub at %s", hubs, s.leafnodes.ListRefusals())
	return list
}
