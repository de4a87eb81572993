package conf

import "errors"

// An embedding program may add exports and imports to accounts, before or after it creates the server. A reload
// discards these additions and uses the exports and imports of the reloaded file or options.

var errNoAccount = errors.New("account missing")

// AddStreamExport exports subject as a stream to the given accounts, or to all accounts if accounts is nil.
func (a *Account) AddStreamExport(subject string, accounts []*Account) error {
	return a.addExportOrImport(&Export{Stream: subject, Accounts: namesOfAccounts(accounts)}, nil)
}

// AddServiceExport exports subject as a service to the given accounts, or to all accounts if accounts is nil.
func (a *Account) AddServiceExport(subject string, accounts []*Account) error {
	return a.addExportOrImport(&Export{Service: subject, Accounts: namesOfAccounts(accounts)}, nil)
}

// AddStreamImport imports a stream from another account. If prefix is not empty, it is prepended to the subjects of
// the imported messages.
func (a *Account) AddStreamImport(from *Account, subject, prefix string) error {
	if from == nil {
		return errNoAccount
	}
	return a.addExportOrImport(nil, &Import{Account: from.Name, Stream: subject, Prefix: prefix})
}

// AddServiceImport imports a service from another account: requests published on localSubject are forwarded to subject
// in the other account. If subject is empty, localSubject is used in both accounts.
func (a *Account) AddServiceImport(to *Account, localSubject, subject string) error {
	if to == nil {
		return errNoAccount
	}
	im := &Import{Account: to.Name, Service: subject, To: localSubject}
	if subject == "" || subject == localSubject {
		im.Service, im.To = localSubject, ""
	}
	return a.addExportOrImport(nil, im)
}

// namesOfAccounts returns the names of the accounts. It returns nil for a nil list, because a nil list in an export
// means "all accounts".
func namesOfAccounts(accounts []*Account) []string {
	if accounts == nil {
		return nil
	}
	list := make([]string, 0, len(accounts))
	for _, a := range accounts {
		list = append(list, a.Name)
	}
	return list
}

// addExportOrImport adds an export or an import to the account. If the account is bound to a running server, the change
// is also applied to that server.
func (a *Account) addExportOrImport(e *Export, im *Import) error {
	x := &hashExpander{account: a.Name}
	if e != nil {
		x.expandExport(e)
	}
	if im != nil {
		x.expandImport(im)
	}
	if len(x.problems) > 0 {
		return &Errors{x.problems}
	}
	if a.running != nil {
		if err := a.running.Share(e, im); err != nil {
			return err
		}
	}
	a.Add(e, im)
	return nil
}

// Add appends the export e and the import im to the account; either may be nil. It copies each slice before
// appending, because copies of the Account may share the underlying array.
func (a *Account) Add(e *Export, im *Import) {
	if e != nil {
		a.Exports = append(a.Exports[:len(a.Exports):len(a.Exports)], e)
	}
	if im != nil {
		a.Imports = append(a.Imports[:len(a.Imports):len(a.Imports)], im)
	}
}
