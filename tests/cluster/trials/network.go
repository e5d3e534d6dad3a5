package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
)

var (
	linkCause      = regexp.MustCompile(`(?i)\[Unreachable\]|(can't|cannot|doesn't|don't) (reach|connect)|\bno connection\b|\bnetwork\b|\blinks?\b`)
	apiServerCause = regexp.MustCompile(`(?i)API ?server|(hasn't|has not) reported`)
)

// The ends of a link that aren't a member's name.
const (
	anyMember    = "*"
	theAPIServer = "API"
)

// A link stands for the connections that one end opens to the other.
type link struct{ from, to string }

func (t *trial) cutOneWay(random *rand.Rand) error {
	names := shuffledNames(random, t.runningMembers())
	if len(names) < 2 {
		return errNoTarget
	}
	cut := pick(random, link{names[0], names[1]}, link{names[0], anyMember}, link{anyMember, names[0]})
	return t.cut(random, names[:1], linkCause, cut)
}

func (t *trial) cutFollowers(random *rand.Rand) error {
	names := shuffledNames(random, slices.DeleteFunc(t.runningMembers(), t.leads))
	if len(names) < 2 {
		return errNoTarget
	}
	return t.cut(random, names[:2], linkCause, link{names[0], names[1]}, link{names[1], names[0]})
}

func (t *trial) cutMember(random *rand.Rand) error {
	names := shuffledNames(random, t.runningMembers())
	if len(names) < 2 {
		return errNoTarget
	}
	return t.cut(random, names[:1], linkCause, link{names[0], anyMember}, link{anyMember, names[0]})
}

func (t *trial) cutFromAPIServer(random *rand.Rand) error {
	names := shuffledNames(random, t.runningMembers())
	if len(names) == 0 {
		return errNoTarget
	}
	return t.cut(random, names[:1], apiServerCause, link{names[0], theAPIServer})
}

func shuffledNames(random *rand.Rand, objects []object) (names []string) {
	for _, index := range random.Perm(len(objects)) {
		names = append(names, objects[index].name())
	}
	return names
}

func (t *trial) leads(pod object) bool {
	client, err := connect(etcds.named(t.namespace, etcdOf(pod.name())), pod)
	if err != nil {
		return false
	}
	defer client.Close()
	limited, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	status, err := client.Status(limited, client.Endpoints()[0])
	return err == nil && status.Leader == status.Header.MemberId
}

// cut drops the packets of some links, also after their pods were replaced.
func (t *trial) cut(random *rand.Rand, members []string, cause *regexp.Regexp, links ...link) error {
	f := &fault{name: fmt.Sprintf("cut %+v", links), members: members, duration: pickDuration(random), cause: cause}
	f.undo = func() { dropped.Delete(f) }
	dropped.Store(f, func() []string { return t.matchesOf(links) })
	check(updateFirewall())
	t.beginFault(f)
	return nil
}

// checkLinks fails if the Etcds stay green while two of their members are cut from each other.
func (t *trial) checkLinks() {
	isGone := func(name string) bool { return pods.named(t.namespace, name) == nil }
	for _, f := range t.faults.list() {
		if f.cause != linkCause || len(f.members) != 2 || slices.ContainsFunc(f.members, isGone) {
			continue
		}
		if !within(staleTime, func() bool { return !t.isGreen() }) {
			t.fail(greenLinks, "green for %s, although %v can't reach each other", staleTime, f.members)
			return
		}
	}
}

func (t *trial) matchesOf(links []link) (matches []string) {
	for _, l := range links {
		for _, from := range t.addressesOf(l.from) {
			if l.to == theAPIServer {
				matches = append(matches, "-s "+from+" -p tcp --dport 6443")
			}
			for _, to := range t.addressesOf(l.to) {
				if to != from {
					matches = append(matches, "-s "+from+" -d "+to+" -m conntrack --ctdir ORIGINAL")
				}
			}
		}
	}
	return matches
}

func (t *trial) addressesOf(end string) (addresses []string) {
	for _, pod := range t.members() {
		if address := pod.text("status.podIP"); address != "" && (end == anyMember || end == pod.name()) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}
