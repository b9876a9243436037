# Packs files that deploy/packages/build has staged; nothing is compiled here.
%global _build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm
%global _binary_payload w2.xzdio
%global _build_id_links none
%global debug_package %{nil}
%global __os_install_post %{nil}
# For reproducible packages.
%global _buildhost localhost
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1

Name: quired
Version: %{quired_version}
Release: 1
Summary: %{quired_summary}
License: Apache-2.0
AutoReqProv: no
Requires(post): /usr/sbin/useradd

%description
%{quired_summary}.

%install
cp -a %{_topdir}/files/. %{buildroot}

%post -f %{sources}/after-install

%preun -f %{sources}/before-remove

%files
%config(noreplace) /etc/quire/mongod.conf
/usr/bin/quired
/usr/lib/systemd/system/quired.service
/usr/share/bash-completion/completions/quired
/usr/share/fish/vendor_completions.d/quired.fish
/usr/share/zsh/site-functions/_quired
%doc /usr/share/man/man1/quired.1.gz
%dir /usr/share/doc/quired
%doc /usr/share/doc/quired/manual
%license /usr/share/doc/quired/LICENSE
%license /usr/share/doc/quired/NOTICE
%license /usr/share/doc/quired/THIRD-PARTY-NOTICES
