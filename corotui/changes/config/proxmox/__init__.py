"""Plans and runs the parts of a change that go through Proxmox VE: /etc/pve, pmxcfs and HA."""
