# Runs in a chroot of the guests' root file system while the image is built.

# SBD, DLM and DRBD must never run on the machine that builds the image.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
apt-get -q update
INITRD=No apt-get -q -y --no-install-recommends install linux-image-amd64 tiny-initramfs kmod udev \
    sbd dlm-controld corosync-qdevice corosync-qnetd drbd-utils selinux-policy-default policycoreutils
mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk,crc32c_generic,ext4 "$(ls /usr/lib/modules)"

# The guests have no route to a package archive. A local archive offers the stack, and corosync with a higher version too.
mkdir /var/local/archive
cd /var/local/archive
apt-get -q download corosync pacemaker sbd
dpkg-deb -R corosync_*.deb newer
sed -i 's/^Version: .*/&+newer/' newer/DEBIAN/control
dpkg-deb -Znone -b newer .
rm -r newer
for package in *.deb; do
    dpkg-deb -f "$package"
    printf 'Filename: ./%s\nSize: %s\n' "$package" "$(stat -c %s "$package")"
    printf 'SHA256: %s\n\n' "$(sha256sum <"$package" | cut -d ' ' -f 1)"
done >Packages
echo "deb [trusted=yes] file:$PWD ./" >/etc/apt/sources.list
rm -rf /etc/apt/auth.conf.d /etc/apt/apt.conf.d/90machine /etc/apt/apt.conf.d/70debconf /usr/sbin/policy-rc.d
apt-get -q update
apt-get clean

systemctl disable corosync pacemaker sbd dlm corosync-qdevice corosync-qnetd
systemctl enable guest-setup
mkdir -p /var/log/journal
: >/etc/resolv.conf
rm -f /etc/hostname /etc/machine-id /var/lib/dbus/machine-id /etc/corosync/corosync.conf
# If the file were missing, systemd would enable all services at the first boot.
: >/etc/machine-id
printf '127.0.0.1 localhost\n' >/etc/hosts
for number in 1 2 3 4; do echo "10.99.0.$number node$number" >>/etc/hosts; done

# Emulation is about 20 times slower than hardware, so remove work that no test depends on.
systemctl mask getty.target getty-static.service systemd-logind.service systemd-firstboot.service ldconfig.service \
    systemd-journal-catalog-update.service systemd-sysusers.service systemd-pstore.service systemd-binfmt.service \
    e2scrub_reap.service sshd-keygen.service modprobe@.service dev-hugepages.mount dev-mqueue.mount \
    sys-kernel-debug.mount sys-kernel-tracing.mount systemd-tmpfiles-clean.timer \
    systemd-udev-trigger.service systemd-hwdb-update.service systemd-sysctl.service systemd-random-seed.service \
    systemd-tmpfiles-setup-dev.service systemd-tmpfiles-setup-dev-early.service kmod-static-nodes.service \
    systemd-udev-load-credentials.service systemd-update-done.service systemd-machine-id-commit.service \
    sys-fs-fuse-connections.mount systemd-remount-fs.service proc-sys-fs-binfmt_misc.automount
rm -f /usr/lib/systemd/system/*.wants/systemd-pcr* /usr/lib/systemd/system/*.wants/systemd-tpm2*
rm -f /usr/lib/udev/rules.d/[6-9]* /usr/lib/systemd/network/*.link
systemctl set-default multi-user.target
systemctl mask logd.service
rm /usr/bin/timedatectl
rm -f /usr/lib/modules-load.d/drbd.conf
echo PCMK_logfile=none >/etc/default/pacemaker
ln -sf /usr/local/sbin/fence-agent /usr/sbin/fence_sbd
dpkg-divert --quiet --local --no-rename /usr/sbin/fence_watchdog # the link must survive a reinstallation
ln -sf /usr/local/sbin/fence-agent /usr/sbin/fence_watchdog
ln -sf /dev/null /etc/systemd/system-generators/systemd-sysv-generator
ln -sf /bin/true /usr/lib/systemd/systemd-sysv-install
usermod -p '*' root
printf 'HostKey /run/host_key\nKexAlgorithms curve25519-sha256\nUsePAM no\n' >/etc/ssh/sshd_config.d/guest.conf

# Only guests that boot with SELinux use the labels. Debian's policy is not complete enough to be enforced.
sed -i 's/^SELINUX=.*/SELINUX=permissive/' /etc/selinux/config
rm -f /.autorelabel
